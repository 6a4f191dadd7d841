// Package nccl calls NVIDIA's collective library, which is loaded at run time, without cgo. It offers all-reduces of integers on
// non-blocking communicators, and aborts a communicator when anything fails.
package nccl

import (
	"fmt"
	"strings"

	"github.com/ebitengine/purego"
)

// The result codes of nccl.h that are not errors.
const (
	success    = 0
	inProgress = 7
)

// ID names a communicator for the ranks that form it.
type ID = [128]byte

// Library is the loaded NCCL.
type Library struct {
	version    func(version *int32) int32
	uniqueID   func(id *ID) int32
	initRank   func(comm *uintptr, ranks, rank, ids int32, id *ID, config *config) int32
	allReduce  func(from, to, n uintptr, kind Kind, operation int32, comm, stream uintptr) int32
	groupStart func() int32
	groupEnd   func() int32
	state      func(comm uintptr, state *int32) int32
	abort      func(comm uintptr) int32
	errorText  func(code int32) string
	lastError  func(comm uintptr) string
}

// Load loads NCCL by its file name. If XLA's plugin has already loaded an NCCL, Load gets that same library.
func Load() (*Library, error) {
	l := new(Library)
	err := bind("libnccl.so.2", map[string]any{
		"ncclGetVersion": &l.version, "ncclGetUniqueId": &l.uniqueID, "ncclCommInitRankScalable": &l.initRank, "ncclAllReduce": &l.allReduce,
		"ncclGroupStart": &l.groupStart, "ncclGroupEnd": &l.groupEnd, "ncclCommGetAsyncError": &l.state, "ncclCommAbort": &l.abort,
		"ncclGetErrorString": &l.errorText, "ncclGetLastError": &l.lastError,
	})
	if err != nil {
		return nil, fmt.Errorf("NCCL 2.23 or newer is missing (%w); \"make install-gpu\" and the wheel's extra [cuda12] install it", err)
	}
	return l, nil
}

// bind binds Go function variables to the functions of a library.
func bind(file string, functions map[string]any) error {
	library, err := purego.Dlopen(file, purego.RTLD_NOW|purego.RTLD_LOCAL)
	if err != nil {
		return err
	}
	for name, function := range functions {
		address, err := purego.Dlsym(library, name)
		if err != nil {
			return fmt.Errorf("%s lacks a function", file) // no name is given, since the order of the map decides which is found first
		}
		purego.RegisterFunc(function, address)
	}
	return nil
}

// String returns the name and the version, such as "NCCL 2.29.7".
func (l *Library) String() string {
	var v int32
	l.version(&v) // the call fails only for a null pointer
	return fmt.Sprintf("NCCL %d.%d.%d", v/10000, v/100%100, v%100)
}

// NewID creates the ID of a new communicator. NCCL then begins to listen for the communicator's ranks.
func (l *Library) NewID() (id ID, err error) {
	err = l.check("ncclGetUniqueId", l.uniqueID(&id))
	return id, err
}

// check returns the error of a call, with NCCL's last warning. A call that is still in progress has no error.
func (l *Library) check(call string, code int32) error {
	if code == success || code == inProgress {
		return nil
	}
	text := l.errorText(code)
	if warning := strings.TrimSpace(l.lastError(0)); warning != "" {
		text += ": " + warning
	}
	return fmt.Errorf("%s: %s", call, text)
}
