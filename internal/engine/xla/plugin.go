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
	deviceOrdinal     entry = 31
	deviceMemory      entry = 34
	executableDestroy entry = 40
	executableBytes   entry = 49
	programDestroy    entry = 50
	programExecutable entry = 51
	programExecute    entry = 55
	programLoad       entry = 56
	bufferDestroy     entry = 58
	bufferDevice      entry = 65
	bufferToDevice    entry = 69
	bufferToHost      entry = 70
	bufferReady       entry = 72
	bufferHold        entry = 74 // keeps a buffer's address valid
	bufferUnhold      entry = 75
	bufferAddress     entry = 76
	bufferView        entry = 93
	lockMemory        entry = 110 // exists from version lockingMinor on
	unlockMemory      entry = 111
)

// lockingMinor is the first minor version in which plugins can lock the host's memory.
const lockingMinor = 67

// plugin is a loaded library with PJRT's interface in C: a function takes one structure of arguments, in
// which it also leaves its results, and returns an error or nil.
type plugin struct {
	path      string
	minor     int32 // minor version of the PJRT interface
	functions []uintptr

	extensions *extension // head of the list of extensions
}

// table has the memory layout of the beginning of PJRT_Api. The blank fields stand for those that are not read.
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

// load opens the library at path.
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
	var get func() *table
	purego.RegisterFunc(&get, address)
	t := get()
	if t.major != 0 || t.minor < oldestMinor {
		return nil, errprefix.XLA.Errorf("%s has interface %d.%d of PJRT, but this program needs 0.%d or newer: update the package", path, t.major, t.minor, oldestMinor)
	}
	// An older plugin's table is shorter than the type table, so only the entries up to bufferReady are taken from it.
	p := &plugin{path, t.minor, t.functions[:bufferReady+1], t.extensions}
	if t.minor >= lockingMinor {
		p.functions = t.functions[:]
	}
	return p, call(p, pluginInitialize, &question{})
}

// header begins every structure of arguments.
type header struct{ size, extension uintptr }

func (h *header) setSize(n uintptr) { h.size = n }

// room pads the end of every structure of arguments with zeros. Newer plugins read further fields there, for which zero means unset.
type room [12]uintptr

// question is the arguments of the functions that ask for one or two things about an object.
type question struct {
	header
	object handle
	first  handle  // the first result, such as an object or the address of a string
	second uintptr // the second result, such as that string's length
	_      room
}

// text returns the answer of a function that answers with a string.
func (q *question) text() string { return strings.Clone(unsafe.String((*byte)(q.first), q.second)) }

// arguments is implemented by the structure of arguments of each function.
type arguments interface{ setSize(uintptr) }

// callRaw calls a function, and returns its result as it is. Its arguments, and what they point to, stay where they are until it returns.
// A is a structure that embeds header, and P a pointer to it. Both are type parameters, so that the structure's size is known here.
func callRaw[A any, P interface {
	*A
	arguments
}](p *plugin, f entry, args P) uintptr {
	args.setSize(unsafe.Sizeof(*args))
	result, _, _ := purego.SyscallN(p.functions[f], uintptr(unsafe.Pointer(args)))
	return result
}

// call calls a function that returns an error or nil.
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
	// result is the address of the error object, in C's memory. errorMessage answers with its text.
	failure := question{object: *(*handle)(unsafe.Pointer(&result))}
	callRaw(p, errorMessage, &failure)
	defer callRaw(p, errorDestroy, &question{object: failure.object})
	return &Error{failure.text()}
}

// Error is the message of a plugin that has failed. Most are about its device.
type Error struct{ Message string }

// Error implements error.
func (e *Error) Error() string { return e.Message }

// ask calls a function that asks for something about an object.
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
