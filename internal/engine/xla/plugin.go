package xla

import (
	"os"
	"strings"
	"unsafe"

	"github.com/ebitengine/purego"

	"github.com/metrixml/metrix/internal/message/errprefix"
)

// handle is an object of the plugin: a client, a device, a program, a buffer, an event.
type handle = unsafe.Pointer

// entry is an index in the plugin's table of functions, which only ever grows at its end. The table is the struct PJRT_Api of
// pjrt_c_api.h, whose first function, PJRT_Error_Destroy, has the index 0.
type entry int

// These are the entries that this package calls. A program is what PJRT calls a loaded executable: one that is on the devices.
const (
	errorDestroy      entry = 0
	errorMessage      entry = 1
	pluginInitialize  entry = 3
	eventDestroy      entry = 5
	eventIsReady      entry = 6
	eventAwait        entry = 8
	clientCreate      entry = 10
	clientDestroy     entry = 11
	platformName      entry = 12
	platformVersion   entry = 14
	clientDevices     entry = 16 // the devices that this process can use
	clientCompile     entry = 20
	bufferFromHost    entry = 22
	deviceID          entry = 23
	deviceKind        entry = 26
	deviceDescription entry = 29
	deviceOrdinal     entry = 31 // the device's number on this host
	deviceMemory      entry = 34 // statistics of the device's memory
	executableDestroy entry = 40
	executableBytes   entry = 49 // serialises an executable
	programDestroy    entry = 50
	programExecutable entry = 51 // the executable of a program
	programExecute    entry = 55
	programLoad       entry = 56 // makes a program from the bytes of executableBytes
	bufferDestroy     entry = 58
	bufferDevice      entry = 65
	bufferToDevice    entry = 69 // copies a buffer to another device
	bufferToHost      entry = 70
	bufferReady       entry = 72 // a new event that happens when the buffer is computed or has failed
	bufferHold        entry = 74 // keeps a buffer's address valid
	bufferUnhold      entry = 75
	bufferAddress     entry = 76
	bufferView        entry = 93  // makes a buffer of existing device memory (views.go)
	lockMemory        entry = 110 // page-locks memory of the host; exists from version lockingMinor on
	unlockMemory      entry = 111
)

// lockingMinor is the first minor version in which plugins can lock the host's memory.
const lockingMinor = 67

// plugin is a loaded library with PJRT's interface in C: a function takes one structure of arguments, in
// which it also leaves its results, and returns an error or nil.
type plugin struct {
	path      string
	minor     int32     // minor version of the PJRT interface
	functions []uintptr // addresses of the C functions, by entry; entries after bufferReady may be absent

	extensions *extension // head of the linked list of the plugin's optional interfaces (views.go)
}

// table has the memory layout of the beginning of PJRT_Api. The blank fields are not read: they are the size of the struct, and the
// header of its version.
type table struct {
	_            uintptr
	extensions   *extension
	_            [2]uintptr
	major, minor int32
	functions    [unlockMemory + 1]uintptr // older plugins have fewer
}

// oldestMinor is the oldest minor version of the interface that is accepted. The table has had all that is used here
// for longer, but plugins of that time do not read today's StableHLO.
const oldestMinor = 54

// envLogLevel names the variable with the least severity of what XLA logs.
const envLogLevel = "TF_CPP_MIN_LOG_LEVEL"

// load opens the library at path, checks its version, and initialises it. The library stays loaded until the process ends.
func load(path string) (*plugin, error) {
	if _, set := os.LookupEnv(envLogLevel); !set {
		_ = os.Setenv(envLogLevel, "1") // warnings and errors, as JAX has it
	}
	library, err := purego.Dlopen(path, purego.RTLD_NOW|purego.RTLD_LOCAL)
	if err != nil {
		return nil, errprefix.XLA.Errorf("loading the plugin %s: %w", path, err)
	}
	address, err := purego.Dlsym(library, "GetPjrtApi")
	if err != nil {
		return nil, errprefix.XLA.Errorf("%s is not a PJRT plugin: %w", path, err)
	}
	var getAPI func() *table
	purego.RegisterFunc(&getAPI, address) // getAPI now calls the C function.
	api := getAPI()
	if api.major != 0 || api.minor < oldestMinor {
		return nil, errprefix.XLA.Errorf("%s has interface %d.%d of PJRT, but this program needs 0.%d or newer: update the package", path, api.major, api.minor, oldestMinor)
	}
	// An older plugin's table may end before unlockMemory, so only the entries up to bufferReady are taken from it.
	p := &plugin{path, api.minor, api.functions[:bufferReady+1], api.extensions}
	if api.minor >= lockingMinor {
		p.functions = api.functions[:]
	}
	return p, call(p, pluginInitialize, &question{}) // The function reads only the header.
}

// header begins every structure of arguments. callRaw sets size to the bytes of the whole structure. extension is the address of a
// list of optional arguments, or 0.
type header struct{ size, extension uintptr }

func (h *header) setSize(n uintptr) { h.size = n }

// room pads the end of every structure of arguments with zeros. Newer plugins read further fields there, for which zero means unset.
type room [12]uintptr

// question is the structure of arguments of all functions that take one object and have at most two results. The plugin writes the
// results into it, so first may hold a number although it has the type of a pointer.
type question struct {
	header
	object handle
	first  handle  // the first result, such as an object or the address of a string
	second uintptr // the second result, such as that string's length
	_      room
}

// text returns the answer of a function that answers with a string. It is a copy, which outlives the plugin's object.
func (q *question) text() string { return strings.Clone(unsafe.String((*byte)(q.first), q.second)) }

// arguments is implemented by the structure of arguments of each function.
type arguments interface{ setSize(uintptr) }

// callRaw calls the plugin's function f, and returns the address of its error object, or 0. args, and the memory that it points to,
// are neither moved nor freed until the call returns. A is a structure that embeds header, and P a pointer to it. Both are type
// parameters, so that the structure's size is known here.
func callRaw[A any, P interface {
	*A
	arguments
}](p *plugin, f entry, args P) uintptr {
	args.setSize(unsafe.Sizeof(*args))
	result, _, _ := purego.SyscallN(p.functions[f], uintptr(unsafe.Pointer(args)))
	return result
}

// call is callRaw with the result as a Go error. The function leaves its other results in args.
func call[A any, P interface {
	*A
	arguments
}](p *plugin, f entry, args P) error {
	return p.errorOf(callRaw(p, f, args))
}

// errorOf converts the result of a function to a Go error, and destroys the plugin's error object.
func (p *plugin) errorOf(result uintptr) error {
	if result == 0 {
		return nil
	}
	// result is the address of the error object, in C's memory. It is reinterpreted, since go vet rejects a conversion from uintptr.
	// errorMessage answers with the object's text, which is copied before the deferred call destroys it.
	failure := question{object: *(*handle)(unsafe.Pointer(&result))}
	callRaw(p, errorMessage, &failure)
	defer callRaw(p, errorDestroy, &question{object: failure.object})
	return &Error{failure.text()}
}

// Error is the message of a plugin that has failed. Most are about its device.
type Error struct{ Message string }

// Error implements error.
func (e *Error) Error() string { return e.Message }

// ask calls the function f for an object, and returns the question with the results filled in.
func (p *plugin) ask(f entry, object handle) (*question, error) {
	q := &question{object: object}
	return q, call(p, f, q)
}

// destroy frees an object with the function f. It does nothing for nil.
func (p *plugin) destroy(f entry, object handle) {
	if object != nil {
		_, _ = p.ask(f, object) // even if the call fails, the object is not used any more
	}
}
