package xla

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"unsafe"

	"github.com/metrixml/metrix/internal/engine/gpumemory"
	"github.com/metrixml/metrix/internal/message/errprefix"
)

// client is a device that this process has opened. Several goroutines may use it. The plugin has a single client object for all
// devices, which is the field client. *plugin is the loaded library, whose C interface is PJRT, and a Plugin describes its file.
//
// A function of the plugin is named by a constant of the type entry, such as clientCreate, and is run by call or ask (plugin.go).
// It takes one struct, which mirrors the C struct field by field and also receives the results. Each begins with a header, and room is
// spare space at its end. Fields that are never set only keep the layout. annotate adds the GPU's name and advice to an error.
type client struct {
	*plugin
	*sharedState
	client, device handle // the plugin's client object, and this device in it
	platform       string // what the plugin calls its devices
	deviceName     string // the device's name
	gpuName        string // the number and name of a GPU, for errors; empty for other devices
	ordinal        int    // the number of the GPU
	version        string // pluginVersion, with the versions of the libraries beside the plugin and a checksum of XLA_FLAGS
	earlierVersion string // version, as runs of releases up to 0.7.0 have stored it
	pluginVersion  string // the part of version that the plugin itself reports
	options        []byte // options with which programs are compiled
	deviceCount    int    // number of the plugin's devices that are in use; all run the same programs
	jointOptions   []byte // first client only: options of programs that run on all devices together
}

func (c *client) hasSeveralDevices() bool { return c.deviceCount > 1 }

// sharedState is the state that the clients of a plugin's devices share, above all their compiled programs.
type sharedState struct {
	mu              sync.Mutex              // guards programs
	programs        map[program]*executable // the compiled programs
	programTexts    sync.Map                // the texts of programs, by programKey; see programFor
	constants       sync.Map                // numbers that stay on a device; see client.residentInt
	earlierLaunches sync.Map                // the set of launches that have run before; see execute
	// firstRuns keeps the first runs of programs apart from collectives (firstrun.go). locks are the page-locked vectors of the host
	// (lock.go), and leases the buffers that are lent to NCCL (views.go).
	firstRuns firstRuns
	locks     locks
	leases    leases
	packMu    sync.Mutex // see uploadPacked
	gpus      []*client  // all clients, if their devices are GPUs
	// exchanges tracks buffers in which a GPU's failure may appear (failure.go). handlers belongs to signals_linux.go, and budget is
	// the worker's plan for the memory of its GPUs.
	exchanges exchangeWatch
	handlers  handlers
	budget    gpumemory.Budget

	// patience bounds the check of the devices before their first sum, and verdict is its result (joincheck.go).
	patience    patience
	verdict     verdict
	peersIntact bool        // see checkPeers
	abandoned   atomic.Bool // the check of the devices hangs in the plugin, and so would Close

	fusedAttention bool // see FuseAttention
}

// programKey is a cache key with all that the text of a program depends on.
type programKey struct {
	name  string
	sizes [4]int
	more  any // any further comparable value
}

// programFor returns the program for a key, and calls write only the first time. Writing the small programs anew in each step would
// take longer than launching them.
func (c *sharedState) programFor(key programKey, write func() program) program {
	p, known := c.programTexts.Load(key)
	if !known {
		p, _ = c.programTexts.LoadOrStore(key, write())
	}
	return p.(program)
}

// option is a setting of a new client. It mirrors a C struct: length is that of name, and count the number of values.
type option struct {
	header
	name   *byte
	length uintptr
	kind   int32
	value  handle // for a flag, nil means false
	count  uintptr
}

// The kinds of options, with PJRT's numbers.
const (
	optionInt   = 1
	optionInts  = 2
	optionFloat = 3
	optionBool  = 4
)

// newOption returns an option with a single value.
func newOption(name string, kind int32, value handle) option {
	o := option{name: unsafe.StringData(name), length: uintptr(len(name)), kind: kind, value: value, count: 1}
	o.setSize(unsafe.Sizeof(o)) // PJRT reads the size of a struct from its header.
	return o
}

// usualDevices is the number of devices that the CPU plugin offers by default. With fewer, convolutions are split for fewer threads,
// and round differently.
const usualDevices = 4

// openClients opens devices of a plugin. It returns a client for each ordinal, in ascending order. For GPUs, ordinals are their
// numbers, and their memory is allocated on demand, whereas XLA would take three quarters at once. A CPU poses as one device for each
// ordinal. Closing the first client closes all.
func openClients(pluginFile *Plugin, ordinals []int) ([]*client, error) {
	ordinals = slices.Sorted(slices.Values(ordinals)) // the order in which the plugin lists devices
	// The allocator is chosen through the environment that XLA reads. restoreFlags puts the user's own settings back.
	restoreFlags, err := pluginFile.chooseAllocator()
	if err != nil {
		return nil, err
	}
	defer restoreFlags()
	library, err := load(pluginFile.Path)
	if err != nil {
		return nil, err
	}
	options, err := pluginFile.clientOptions(ordinals)
	if err != nil {
		return nil, err
	}
	args := struct {
		header
		options   *option
		count     uintptr
		callbacks [4]uintptr
		client    handle
		_         room
	}{options: unsafe.SliceData(options), count: uintptr(len(options))}
	if err := call(library, clientCreate, &args); err != nil {
		return nil, errprefix.XLA.Errorf("the plugin %s finds no device that it can use: %w", library.path, err)
	}
	restoreFlags() // XLA has read the flags. describe derives the version from them, and must see the user's own.
	shared := &sharedState{programs: map[program]*executable{}, budget: pluginFile.budget}
	template := client{plugin: library, client: args.client, sharedState: shared, deviceCount: len(ordinals)}
	shared.patience.timeout = usualTimeout // This holds unless the engine is given the worker's timeout.
	clients, deviceIDs := make([]*client, len(ordinals)), make([]uint64, len(ordinals))
	for i := range clients {
		// Every client is a copy of template, so all share the plugin's client and the compiled state.
		c := template
		clients[i] = &c
		deviceIDs[i], err = c.describe(i, ordinals[i], pluginFile)
		if err != nil {
			return nil, errors.Join(err, template.Close())
		}
	}
	if pluginFile.isGPU() {
		shared.gpus = clients
	}
	// toolkit is the folder of NVIDIA's compiler, or "".
	clients[0].jointOptions = compileOptions(clients[0].platform, deviceIDs, pluginFile.toolkit())
	return clients, nil
}

// clientOptions returns the settings with which the plugin opens some devices. A plugin refuses the settings of another kind of device.
// The value of an option is a union in C, so a number is written over the handle.
func (p *Plugin) clientOptions(ordinals []int) ([]option, error) {
	if !p.isGPU() {
		if len(ordinals) <= usualDevices {
			return nil, nil
		}
		options := []option{newOption("cpu_device_count", optionInt, nil)}
		*(*int64)(handle(&options[0].value)) = int64(len(ordinals))
		return options, nil
	}
	// XLA may take the share of a GPU's memory that the worker has planned, or defaultShare if there is no plan.
	defaultShare, err := gpumemory.Fraction()
	if err != nil {
		return nil, err
	}
	devices := make([]int64, len(ordinals))
	for i, o := range ordinals {
		devices[i] = int64(o)
	}
	options := []option{
		newOption("preallocate", optionBool, nil),      // nil is false
		newOption("memory_fraction", optionFloat, nil), // Its value is written below.
		newOption("visible_devices", optionInts, handle(&devices[0])),
	}
	memoryFraction, visibleDevices := &options[1], &options[2]
	*(*float32)(handle(&memoryFraction.value)) = float32(cmp.Or(p.budget.Share, defaultShare))
	visibleDevices.count = uintptr(len(devices))
	return options, nil
}

// describe fills in the client's device, names, versions and compile options. It returns the ID by which programs name the device.
// index is the device's position in the plugin's list, and ordinal the number of the GPU that is expected there.
func (c *client) describe(index, ordinal int, pluginFile *Plugin) (_ uint64, err error) {
	// ask calls a function of the plugin on one object. The answer is in the fields first and second, such as a list and its length.
	// ask sets the result err, and does nothing more after an error.
	ask := func(f entry, object handle) *question {
		q := &question{object: object}
		if err == nil {
			err = call(c.plugin, f, q)
		}
		return q
	}
	devices := ask(clientDevices, c.client) // first is the address of the list, and second its length.
	if err == nil && devices.second <= uintptr(index) {
		err = errprefix.XLA.Errorf("the plugin %s offers %d devices to this process, too few", c.path, devices.second)
	}
	if err != nil {
		return 0, err
	}
	c.device = unsafe.Slice((*handle)(devices.first), devices.second)[index]
	// XLA ignores the choice of GPUs of all but the first client of a process.
	actualOrdinal := int32(uintptr(ask(deviceOrdinal, c.device).first)) // The plugin writes a number over the handle.
	if err == nil && pluginFile.isGPU() && int(actualOrdinal) != ordinal {
		return 0, errprefix.XLA.Errorf("GPU %d was asked for, but this process already uses GPU %d in its place; open all GPUs at once",
			ordinal, actualOrdinal)
	}
	description := ask(deviceDescription, c.device).first
	id := uintptr(ask(deviceID, description).first)
	c.deviceName = ask(deviceKind, description).text()
	if pluginFile.isGPU() {
		c.gpuName = fmt.Sprintf("GPU %d (%s)", ordinal, c.deviceName)
		c.ordinal = ordinal
	}
	// Line breaks and runs of blanks in the plugin's version become single spaces.
	c.pluginVersion = strings.Join(strings.Fields(ask(platformVersion, c.client).text()), " ")
	flags, flagsErr := userFlags()
	if flagsErr != nil {
		return 0, flagsErr
	}
	c.version = pluginFile.version(c.pluginVersion, flags)
	c.earlierVersion = pluginFile.version(c.pluginVersion, earlierFlags())
	c.platform = ask(platformName, c.client).text()
	// With several devices, a program is compiled for none in particular, so that all of them can run it.
	compiledFor := []uint64{uint64(id)}
	if c.hasSeveralDevices() {
		compiledFor = nil
	}
	c.options = compileOptions(c.platform, compiledFor, pluginFile.toolkit())
	return uint64(id), err
}

// Close releases all devices that were opened together, with the programs and constants on them.
func (c *client) Close() error {
	// The check of the devices is still hanging in the plugin, and so would any of the calls below.
	if c.abandoned.Load() {
		return c.verdict.err
	}
	// All that lives in the plugin is destroyed before its client: what exchanges watches, the leases to NCCL, the events that mark
	// the ends of collectives, the constants and the compiled programs.
	c.unwatch()
	c.endLeases()
	for _, end := range c.firstRuns.collectiveEnds {
		c.destroy(eventDestroy, end.event)
	}
	for _, x := range c.constants.Range {
		c.free(x.(handle))
	}
	for _, x := range c.programs {
		c.destroy(programDestroy, x.loaded)
	}
	_, err := c.ask(clientDestroy, c.client)
	return err
}

// element lists the element types of buffers that this package uses.
type element interface {
	float32 | float64 | byte | int32 | int64
}

// kindOf returns the name of an element type in programs, and the plugin's number for that type.
func kindOf[E element]() (name string, number int32) {
	switch any(*new(E)).(type) {
	case byte:
		return "ui8", 6
	case int32:
		return "i32", 4
	case int64:
		return "i64", 5
	case float64:
		return "f64", 12
	}
	return "f32", 11
}

// upload copies a vector to the device, and returns its buffer, which the caller frees. x may change once upload has returned.
func upload[E element](c *client, x []E) (handle, error) {
	const duringCall = 0 // The plugin reads x only during the call, so the event is not needed.
	sent, done, err := transfer(c, x, duringCall)
	c.destroy(eventDestroy, done)
	return sent, err
}

// startUpload starts to copy a vector to the device, and does not wait. x must not change until the event done, which the caller
// awaits or destroys. sent is the buffer on the device.
func startUpload[E element](c *client, x []E) (sent, done handle, err error) {
	const untilDone = 1
	return transfer(c, x, untilDone)
}

// transfer copies x to the device. semantics is PJRT's number for how long the plugin may read x.
func transfer[E element](c *client, x []E, semantics int32) (sent, done handle, err error) {
	length := int64(len(x))
	_, kind := kindOf[E]()
	args := struct {
		header
		client    handle
		data      *E
		kind      int32
		dims      *int64
		dimCount  uintptr
		strides   [2]uintptr
		semantics int32 // how long the plugin may read data
		device    handle
		memory    [2]handle
		done      handle
		buffer    handle
		_         room
	}{client: c.client, data: unsafe.SliceData(x), kind: kind, dims: &length, dimCount: 1, semantics: semantics, device: c.device}
	err = call(c.plugin, bufferFromHost, &args)
	return args.buffer, args.done, c.annotate(err)
}

// download waits until a buffer has been computed, and copies it to dst. The buffer must be as long as dst.
func download[E element](c *client, dst []E, buffer handle) error {
	c = c.ownerOf(buffer) // The buffer may lie on another GPU of this worker.
	event, err := beginDownload(c, dst, buffer)
	if err != nil {
		return err
	}
	return c.await(event)
}

// beginDownload starts a download, and returns the event of its end. dst must stay alive until then.
func beginDownload[E element](c *client, dst []E, buffer handle) (event handle, err error) {
	args := struct {
		header
		buffer, layout handle
		data           *E
		size           uintptr
		event          handle
		_              room
	}{buffer: buffer, data: unsafe.SliceData(dst), size: uintptr(len(dst)) * unsafe.Sizeof(dst[0])}
	err = call(c.plugin, bufferToHost, &args)
	return args.event, c.annotate(err)
}

// await waits for an event, and destroys it. It does nothing for a nil event.
func (c *client) await(event handle) error {
	if event == nil {
		return nil
	}
	defer c.destroy(eventDestroy, event)
	_, err := c.ask(eventAwait, event)
	return c.annotate(err)
}

// awaitBuffer waits until a buffer has been computed.
func (c *client) awaitBuffer(buffer handle) error {
	q, err := c.ask(bufferReady, buffer) // q.first is the event of the buffer's completion.
	if err != nil {
		return err
	}
	return c.ownerOf(buffer).await(q.first)
}

// free frees buffers. A buffer that a program is using lives until that program has ended.
func (c *client) free(buffers ...handle) {
	var q question // reused for all buffers, since a step frees thousands
	for _, buffer := range buffers {
		if buffer != nil {
			q.object = buffer
			_ = call(c.plugin, bufferDestroy, &q) // even if the call fails, the buffer is not used any more
		}
	}
}
