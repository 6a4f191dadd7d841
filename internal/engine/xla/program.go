package xla

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"math"
	"os"
	"sync"
	"time"
	"unsafe"

	"github.com/ebitengine/purego"

	"github.com/metrixml/metrix/internal/storage/disk"
	"github.com/metrixml/metrix/internal/storage/scratch"
)

// This file compiles programs and launches them. A program is its text with some options, and is comparable, so it serves as the key
// of the compiled code. A client is the connection to the plugin for one device. call(plugin, function, &args) calls a function of PJRT,
// which takes its arguments from the structure args and writes its results there. A CUDA graph is a recorded sequence of kernels,
// which is launched as one. It is tied to the addresses of its buffers, so a program may be loaded in several copies (program.copy).

// executable is a program that has been compiled, or is being compiled.
type executable struct {
	mu     sync.Mutex // held while the program is compiled, so that other callers wait for the result
	loaded handle     // nil until then
}

// compile compiles a program once in the life of the client. Other programs may be compiled and run meanwhile. Compiled programs are
// also kept in the user's cache, under a hash of all that they depend on. The client owns the result.
func (c *client) compile(p program) (handle, error) {
	if c.gpuName == "" { // only GPUs have CUDA graphs, and so need copies
		p.copy = 0
	}
	entry := c.executableOf(p)
	entry.mu.Lock()
	defer entry.mu.Unlock()
	if entry.loaded != nil {
		return entry.loaded, nil
	}
	// A further copy of a program (copies.go) is loaded from the code of copy 0, which is therefore compiled first.
	var original handle
	if p.copy > 0 {
		first := p
		first.copy = 0
		var err error
		original, err = c.compile(first)
		if err != nil {
			return nil, err
		}
	}
	// Compiling must not overlap with a collective; see firstRuns. endCompiling must be called even after an error.
	endCompiling, err := c.beginCompiling()
	defer endCompiling()
	if err != nil {
		return nil, err
	}
	// NVIDIA's run-time compiler damages the signal handlers of the process; see signals_linux.go. keep saves them.
	restoreHandlers := c.handlers.keep()
	defer restoreHandlers()
	if original != nil { // duplicate loads the code of copy 0 once more.
		loaded, err := c.duplicate(original)
		if err == nil { // a plugin that cannot serialize compiles again
			entry.loaded = loaded
			return loaded, nil
		}
	}
	loaded, err := c.loadOrCompile(p)
	if err != nil {
		return nil, err
	}
	entry.loaded = loaded
	return loaded, nil
}

// executableOf returns the entry of a program among the compiled ones, and adds an empty entry if there is none.
func (c *client) executableOf(p program) *executable {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.programs[p] == nil {
		c.programs[p] = &executable{}
	}
	return c.programs[p]
}

// loadOrCompile loads a program from the user's cache. If that fails, it compiles the program, and saves it there.
func (c *client) loadOrCompile(p program) (handle, error) {
	// withLeastGraph gives a client whose programs get a CUDA graph only for at least that many consecutive kernels.
	switch {
	// A shared program has other buffers at each launch, and so gets no CUDA graph: no program has so many kernels.
	case p.shared:
		c = c.withLeastGraph(math.MaxInt32)
	// With stable addresses, even a graph of two kernels saves time. Graphs leave out convolutions, and few kernels lie between those.
	case p.stableAddresses && c.gpuName != "":
		c = c.withLeastGraph(2)
	}
	text := p.text.Value()
	path := c.cachePath(text)
	if loaded, err := c.loadFile(path); err == nil {
		return loaded, nil
	}
	loaded, err := c.compileText(text)
	if err != nil {
		return nil, err
	}
	_ = c.save(path, loaded) // without a cache the next process compiles again
	return loaded, nil
}

// source is a program as the plugin takes it. Like the argument structures below, it mirrors a C struct of PJRT field by field:
// header has its size, and room is zeros for the fields of newer plugins.
type source struct {
	header
	text         *byte
	length       uintptr
	format       *byte
	formatLength uintptr
	_            room
}

// newSource returns the source of a program. It points into text, without a copy.
func newSource(text string) *source {
	const format = "mlir" // MLIR as text, here in the dialect StableHLO
	s := &source{text: unsafe.StringData(text), length: uintptr(len(text)), format: unsafe.StringData(format), formatLength: uintptr(len(format))}
	s.setSize(unsafe.Sizeof(*s))
	return s
}

// compileText has the plugin compile the text of a program.
func (c *client) compileText(text string) (handle, error) {
	args := struct {
		header
		client        handle
		source        *source
		options       *byte
		optionsLength uintptr
		compiled      handle
		_             room
	}{client: c.client, source: newSource(text), options: unsafe.SliceData(c.options), optionsLength: uintptr(len(c.options))}
	err := call(c.plugin, clientCompile, &args)
	return args.compiled, err
}

// cachePath returns the path of a compiled program in the cache. The hash identifies the plugin by its file. It identifies the host's
// processor, for which a plugin also compiles, by its instruction set.
func (c *client) cachePath(text string) string {
	h := sha256.New()
	if file, err := os.Stat(c.path); err == nil {
		fmt.Fprintln(h, c.path, file.Size(), file.ModTime().UnixNano())
	}
	// The instruction set is the first line "flags" of cpuinfo. It is empty if there is no such line.
	processor, _ := os.ReadFile("/proc/cpuinfo")
	_, instructions, _ := bytes.Cut(processor, []byte("flags"))
	instructions, _, _ = bytes.Cut(instructions, []byte("\n"))
	fmt.Fprintf(h, "%q %q %q %q %q", c.version, c.deviceName, instructions, c.options, text)
	return scratch.Cached(scratch.Programs, hex.EncodeToString(h.Sum(nil)))
}

// loadFile loads a compiled program from a file.
func (c *client) loadFile(path string) (handle, error) {
	code, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	return c.loadCode(code)
}

// loadCode loads a serialised program.
func (c *client) loadCode(code []byte) (handle, error) {
	args := struct {
		header
		client   handle
		code     *byte
		length   uintptr
		compiled handle
		_        room
	}{client: c.client, code: unsafe.SliceData(code), length: uintptr(len(code))}
	err := call(c.plugin, programLoad, &args)
	return args.compiled, err
}

// save writes a compiled program to a file, which appears whole or not at all.
func (c *client) save(path string, loaded handle) error {
	return c.withCode(loaded, func(code []byte) error { return disk.WriteCached(path, code) })
}

// withCode serializes a compiled program. The bytes live until use returns.
func (c *client) withCode(loaded handle, use func(code []byte) error) error {
	answer, err := c.ask(programExecutable, loaded) // ask calls a function that takes one object, and first is its first result.
	if err != nil {
		return err
	}
	// PJRT serializes not the loaded program, but an executable that is made from it.
	unloaded := answer.first
	defer c.destroy(executableDestroy, unloaded)
	args := struct {
		header
		executable handle
		code       *byte
		length     uintptr
		owner      uintptr // the plugin's object that holds the code
		free       uintptr // the C function that frees owner
		_          room
	}{executable: unloaded}
	if err := call(c.plugin, executableBytes, &args); err != nil {
		return err
	}
	defer purego.SyscallN(args.free, args.owner)
	return use(unsafe.Slice(args.code, args.length))
}

// run starts a program. Its results can be used at once; the device computes them in the meantime. The caller frees them.
func (c *client) run(p program, arguments ...handle) ([]handle, error) {
	// With one device, programs are compiled for it, and the launch names none.
	var device handle
	if c.hasSeveralDevices() {
		device = c.device
	}
	results, err := c.execute(p, device, arguments)
	if err != nil {
		return nil, err
	}
	return results[0], nil
}

// execute starts a program on one device or, if device is nil, on those that it was compiled for. arguments has a list for each
// device, and so have the results.
func (c *client) execute(p program, device handle, arguments ...[]handle) ([][]handle, error) {
	loaded, err := c.compile(p)
	if err != nil {
		return nil, err
	}
	// Several lists of arguments make the launch a collective, which belongs to no single device.
	// l identifies the program on its device, for the records of which programs have run before.
	l := launch{program: loaded}
	if len(arguments) == 1 {
		l.device = c.device
	}
	// XLA builds cuDNN's plans in a program's first run on a device. That may damage the signal handlers, as compiling does.
	if _, hasRun := c.earlierLaunches.Load(l); !hasRun {
		defer c.earlierLaunches.Store(l, true)
		restoreHandlers := c.handlers.keep()
		defer restoreHandlers()
	}
	// launchGuarded keeps a program's first run apart from collectives, and otherwise only calls the function.
	return c.launchGuarded(l, func() ([][]handle, error) {
		if len(arguments) > 1 {
			return c.launchCollective(loaded, p.results, arguments)
		}
		began := time.Now()
		results, err := c.launch(loaded, p.results, device, arguments)
		if err == nil {
			// A launch that has taken long may have failed for lack of memory, which only its result shows.
			err = c.errorOfSlowCall(began, results[0][0])
		}
		return results, c.annotate(err) // This adds the GPU's name to an error, and advice if memory was short.
	})
}

// launchCollective is launch on all devices, unless one of them has failed. n is the number of results on each device.
func (c *client) launchCollective(loaded handle, n int, arguments [][]handle) ([][]handle, error) {
	// On GPUs a failure shows only in the results, so watchBuffers tracks the arguments and the results for Failure (failure.go).
	if err := c.watchBuffers(arguments...); err != nil {
		return nil, err
	}
	results, err := c.launch(loaded, n, nil, arguments)
	if err != nil {
		// An earlier failure is the likelier cause. advise explains a failed allocation, from the figures of the GPU's memory and from what
		// other processes hold.
		return nil, cmp.Or(c.Failure(), advise(err, c.memoryFigure, c.budget.Held))
	}
	return results, c.watchBuffers(results...)
}

// launch calls the plugin to start a compiled program with n results, without the checks of execute.
func (c *client) launch(loaded handle, n int, device handle, arguments [][]handle) ([][]handle, error) {
	results := make([][]handle, len(arguments))
	// The plugin takes C arrays, so in and out point to the first argument and the first result of each device. It fills in the results.
	in, out := make([]*handle, len(arguments)), make([]*handle, len(arguments))
	for i := range arguments {
		results[i] = make([]handle, n)
		in[i], out[i] = unsafe.SliceData(arguments[i]), unsafe.SliceData(results[i])
	}
	// All options of the launch stay zero, but the plugin needs the structure with its size.
	options := struct {
		header
		callbacks [4]uintptr
		launch    int32
		_         room
	}{}
	options.setSize(unsafe.Sizeof(options))
	args := struct {
		header
		program   handle
		options   handle
		arguments **handle // an array of arguments for each device
		devices   uintptr
		count     uintptr  // the number of arguments of each device
		results   **handle // an array of results for each device
		events    *handle  // nil, since no events are wanted
		device    handle
		_         room
	}{
		program: loaded, options: handle(&options), arguments: &in[0], devices: uintptr(len(arguments)), count: uintptr(len(arguments[0])),
		results: &out[0], device: device,
	}
	return results, call(c.plugin, programExecute, &args)
}

// runSingle starts a program with a single result.
func (c *client) runSingle(p program, arguments ...handle) (handle, error) {
	results, err := c.run(p, arguments...)
	if err != nil {
		return nil, err
	}
	return results[0], nil
}
