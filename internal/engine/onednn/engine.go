package onednn

import (
	"fmt"
	"regexp"
	"sync/atomic"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/host"
	"github.com/metrixml/metrix/internal/engine/lower"
	"github.com/metrixml/metrix/model"
)

// opener is the engine.Engine of this package. It opens networks in one precision.
type opener struct {
	lib           *library // the loaded shim, with the version of oneDNN and the instruction set
	precision     engine.Precision
	channelsLast  bool // backbones keep their activations with channels last, see ChannelsLast
	paired        bool // our own kernels multiply in bfloat16, see Paired
	sharedThreads int  // threads of all replicas together; 0 without Sharing
	// busy counts the forward passes in progress in the replicas that share threads. It is nil without Sharing.
	busy *atomic.Int32
}

// Tunable has the methods with which package devices adapts this engine to a recipe.
type Tunable interface {
	// ChannelsLast returns the engine for a recipe with engine.layout: channels_last, whose activations are [row][pixel][channel].
	ChannelsLast() engine.Engine
	// Paired returns the engine for a recipe with engine.kernels: paired, whose own kernels multiply two bfloat16 terms at a time.
	Paired() engine.Engine
	// LibraryMajor is the first number of oneDNN's version.
	LibraryMajor() int
}

// Callers find these optional interfaces by type assertions, so the compiler checks them here.
var (
	_ Tunable               = (*opener)(nil)
	_ engine.Redescribed    = (*opener)(nil)
	_ engine.Corrected      = (*opener)(nil)
	_ engine.ThreadSharer   = (*opener)(nil)
	_ engine.KernelReporter = (*opener)(nil)
)

// Sharing returns an engine whose replicas share the given number of threads. While only one replica computes, a forward pass of
// few images uses all of them.
func (e *opener) Sharing(threads int) engine.Engine {
	sharing := *e
	sharing.sharedThreads = threads
	sharing.busy = new(atomic.Int32)
	return &sharing
}

// Name implements engine.Engine.
func (e *opener) Name() string { return "onednn" }

// describedKernels matches the library and the instruction set in a description, such as "fast CPU engine on oneDNN 3.7.0" and "avx2" in
//
//	onednn: fast CPU engine on oneDNN 3.7.0, avx2, f32
var describedKernels = regexp.MustCompile(`^onednn: (.* oneDNN \S+), (\w+),.*$`)

// KernelsOf parses a description of this engine. Descriptions are a stored format, so it must read those of every release.
// It returns the zero value for the description of another engine.
func KernelsOf(description string) engine.Kernels {
	m := describedKernels.FindStringSubmatch(description)
	if m == nil {
		return engine.Kernels{}
	}
	return engine.Kernels{Library: m[1], ISA: m[2]}
}

// Description implements engine.Engine.
func (e *opener) Description() string { return e.describe(e.lib.version, e.lib.isa) }

// describe returns the description of this engine with a version of oneDNN and an instruction set.
func (e *opener) describe(version, isa string) string {
	text := fmt.Sprintf("onednn: fast CPU engine on oneDNN %s, %s, %v", version, isa, e.precision)
	if e.channelsLast {
		text += ", channels last"
	}
	if e.paired {
		text += ", paired"
	}
	return text
}

// Open implements engine.Engine. Package host provides the replica, with its loss, sums and optimiser. This package only computes the
// network's passes, as a host.Net.
func (e *opener) Open(c engine.Config) (engine.Replica, error) { return host.Open(c, e.openNetwork) }

// openNetwork prepares a network, with one worker for each thread. mem has the caller's weights, gradients and statistics, which the
// network uses in place. It builds each stage's graph once, so that a layer that oneDNN cannot compute fails here. The programs, which
// depend on the number of rows, are built on first use.
func (e *opener) openNetwork(m *model.Network, mem *host.Memory, threads int) (host.Net, error) {
	if err := lower.Check(m); err != nil {
		return nil, fmt.Errorf("onednn: opening %s: %w", m.Name, err)
	}
	// Unlike mem, memory is the engine's own pool for activations, which takes whole pages from the shim and gives them back. l2Eps is a
	// slice because kernels take the number by its address. classTokenLayers are cheaper layers for a head that takes only the class token.
	net := &network{
		lib: e.lib, model: m, mem: mem, bf16: e.precision == engine.BF16, memory: lower.NewPool(page, e.lib.take, e.lib.give),
		channelsLast: e.channelsLast, paired: e.paired, busy: e.busy,
		l2Epsilon: []float64{model.L2Eps}, classTokenLayers: classTokenLayers(m), programs: lower.NewCache[key, *program](), convs: map[convKey]*convolution{},
	}
	// Attention weights underflow, and denormal numbers are slow to multiply. The wrapper, a function of the shim, calls each kernel with
	// them flushed to zero. That changes the rounding, so it is used only with the batched or paired kernels, which round differently
	// anyway. Otherwise it is 0.
	var wrapper uintptr
	isTransformer := m.Tokens
	if isTransformer && (m.BatchedKernels || e.paired) {
		wrapper = e.lib.flushing
	}
	for range threads {
		net.workers = append(net.workers, &worker{wrapper: wrapper})
	}
	// With Sharing, the threads of the other replicas are this network's spare workers. Without it, the count is negative, and the
	// loop does not run.
	for range e.sharedThreads - threads {
		net.spare = append(net.spare, &worker{wrapper: wrapper})
	}
	// The trial graphs are built in the mode Frozen, which has a backward pass and uses the running statistics.
	mode := engine.Frozen
	if mem.Grads == nil { // A network that is not trained needs no primitives for a backward pass.
		mode = engine.Eval
	}
	for _, s := range []model.Stage{model.Backbone, model.Head} { // The graphs are dropped, but net.convs keeps their convolutions.
		const classTokenOnly = false
		if _, err := net.newGraph(s, mode, classTokenOnly); err != nil {
			net.Close()
			return nil, fmt.Errorf("onednn: opening %s: %w", m.Name, err)
		}
	}
	return net, nil
}
