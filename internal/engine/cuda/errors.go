package cuda

import (
	"errors"
	"fmt"
)

// ErrNotBuilt is what Find returns in a program built without the tag gpu.
var ErrNotBuilt = errors.New("cuda: this program was built without the engine cuda: use the engine xla, or bin/metrix-gpu and bin/worker-gpu, which 'make gpu' builds")

// Failure says what a caller can do about an Error.
type Failure uint8

const (
	// Unavailable means that this machine has no usable GPU, driver or library. Find says what to install.
	Unavailable Failure = iota + 1
	// OutOfMemory means that the call does not fit the GPU's memory. A call with fewer rows might.
	OutOfMemory
	// Lost means that the GPU, or this process's context on it, is gone for the life of the process. The worker
	// leaves the run, and other workers take over its shards.
	Lost
	// Refused means that a library has refused a call, which is a bug in this program or in that library.
	Refused
)

// Error is a failure of the engine, described in one sentence that includes the remedy.
type Error struct {
	Failure  Failure
	Sentence string
}

// Error implements error.
func (e *Error) Error() string { return "cuda: " + e.Sentence }

// FailureOf returns the kind of failure of an error, or 0 if the error is not an Error of this engine.
func FailureOf(err error) Failure {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Failure
	}
	return 0
}

// Results of the driver (CUresult) that the engine tells apart.
const (
	resultOutOfMemory    = 2
	resultNoBinary       = 209
	resultInvalidPTX     = 218
	resultNoCompiler     = 221
	resultUnsupportedPTX = 222
)

// isFatal reports whether a result of the driver leaves the context unusable. The driver's log names the Xid error behind it.
func isFatal(result int) bool {
	// The values of CUresult are: a driver that has shut down (4); uncorrectable errors of ECC and NVLink (214, 220); an error that the
	// GPU has contained (226); a destroyed context (709); a kernel that has faulted or timed out (700, 702, 710, 714 to 719, 721); a
	// system that is not ready (802); and an unknown error (999).
	switch result {
	case 4, 214, 220, 226, 700, 702, 709, 710, 714, 715, 716, 717, 718, 719, 721, 802, 999:
		return true
	}
	return false
}

// translate turns a result of the driver into an error. card is the GPU's name in messages.
func translate(result int, operation, card string) *Error {
	if isFatal(result) {
		return &Error{Lost, fmt.Sprintf("%s is lost: %s: CUDA error %d: look for Xid in the kernel's log (dmesg), reset the card or restart the machine, and start the worker again",
			card, operation, result)}
	}
	switch result {
	case resultOutOfMemory:
		return &Error{OutOfMemory, fmt.Sprintf("%s is out of memory: %s: use fewer rows in a call (smaller shards), bf16, or end other programs on the card", card, operation)}
	case resultUnsupportedPTX, resultInvalidPTX, resultNoCompiler:
		return &Error{Unavailable, fmt.Sprintf("the driver of %s is too old for this program's kernels (CUDA error %d): update it", card, result)}
	case resultNoBinary:
		return &Error{Unavailable, fmt.Sprintf("%s is too old: this engine needs compute capability 8.0 (Ampere) or newer", card)}
	}
	return &Error{Refused, fmt.Sprintf("%s: %s: CUDA error %d", card, operation, result)}
}
