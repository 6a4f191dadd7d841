package gorgonia

import (
	"errors"
	"fmt"
	"regexp"
	"slices"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/host"
	"github.com/metrixml/metrix/model"
	"gonum.org/v1/gonum/blas"
	gg "gorgonia.org/gorgonia"
)

// The engine has three levels. A library opens networks. A network runs forward and backward passes, and is a host.Net: package host
// adds the loss, the sums of gradients and the optimizer, which makes an engine.Replica of it. A tape is the result of one forward pass.

// gemm is the one routine of a BLAS that this package's kernels need.
type gemm interface {
	Sgemm(ta, tb blas.Transpose, m, n, k int, alpha float32, a []float32, lda int, b []float32, ldb int, beta float32, c []float32, ldc int)
}

// library is the engine.Engine of this package. It opens networks on Gorgonia.
type library struct {
	blas   BLAS               // OpenBLAS if it is installed, or else gonum's Go code
	custom map[string]Builder // the builders of external layers, by name, as Register had them when the engine was made
}

// New makes an engine.
func New() engine.Engine { return newLibrary() }

// newLibrary looks for a BLAS, and copies the builders that Register has collected in added.
func newLibrary() *library {
	l := &library{blas: FindBLAS(), custom: map[string]Builder{}}
	for _, b := range added.All() {
		l.custom[b.name] = b.build
	}
	return l
}

// Name implements engine.Engine.
func (l *library) Name() string { return "gorgonia" }

// describedKernels matches a Description that ends like "by OpenBLAS 0.3.21 for Haswell". Its first group is all the text after
// "gorgonia: ", up to and including OpenBLAS's version. Its second is the processor whose kernels OpenBLAS uses.
var describedKernels = regexp.MustCompile(`^gorgonia: (.* OpenBLAS \S+) for (\w+)$`)

// KernelsOf parses a description of this engine. Descriptions are a stored format, so it must read those of every release.
// The result is zero for an engine without OpenBLAS.
func KernelsOf(description string) engine.Kernels {
	m := describedKernels.FindStringSubmatch(description)
	if m == nil {
		return engine.Kernels{}
	}
	return engine.Kernels{Library: m[1], ISA: m[2]}
}

// Description implements engine.Engine.
func (l *library) Description() string {
	return "gorgonia: portable CPU engine in Go, matrix products by " + l.blas.String()
}

// Open implements engine.Engine.
func (l *library) Open(c engine.Config) (engine.Replica, error) { return host.Open(c, l.openNetwork) }

// openNetwork prepares a network that computes in place on the blocks of mem. Its programs are built when they are first needed.
func (l *library) openNetwork(m *model.Network, mem *host.Memory, threads int) (host.Net, error) {
	if err := errors.Join(l.checkRegistered(m.Backbone), l.checkRegistered(m.Head)); err != nil {
		return nil, fmt.Errorf("gorgonia: opening %s: %w", m.Name, err)
	}
	threads = max(1, threads)
	return &network{
		model: m, mem: mem, threads: threads, blas: l.blas, custom: l.custom,
		scratches: make([][]float32, threads), idlePrograms: map[key][]*program{},
	}, nil
}

// checkRegistered refuses external layers that have no registered Builder.
func (l *library) checkRegistered(layers []model.Layer) error {
	for _, layer := range layers {
		switch layer := layer.(type) {
		case *model.Residual:
			if err := errors.Join(l.checkRegistered(layer.Main), l.checkRegistered(layer.Shortcut)); err != nil {
				return err
			}
		case *model.External:
			if l.custom[layer.Name] == nil {
				return fmt.Errorf("layer %s is external: say what it computes with gorgonia.Register(%q, ...)", layer.Name, layer.Name)
			}
		}
	}
	return nil
}

// network is an opened network: its programs and the memory they share. A program is the compiled graph of a stage for one key, which
// is the stage, the mode and the number of rows. It serves one tape at a time, so a key may have several programs. A network is used
// by one goroutine at a time.
type network struct {
	model   *model.Network
	mem     *host.Memory // the caller's flat blocks: parameters, gradients and running statistics
	threads int
	blas    gemm
	custom  map[string]Builder // see library.custom

	arena        arena              // a pool of float buffers for activations
	scratches    [][]float32        // a buffer for each worker of parallel.For
	idlePrograms map[key][]*program // the programs that no tape is using
}

// maxKeys bounds the number of keys whose programs are cached. A run needs two stages in two modes, each with two numbers of rows,
// because the last batch of an evaluation is smaller. With more keys, programs are built again.
const maxKeys = 12

// scratch returns n floats that are private to a worker of parallel.For. Only one kernel runs at a time, so kernels share them.
// Their contents are unspecified.
func (net *network) scratch(worker, n int) []float32 {
	if cap(net.scratches[worker]) < n {
		net.scratches[worker] = make([]float32, n)
	}
	return net.scratches[worker][:n]
}

// param returns a parameter's slice of the flat block, which kernels read in place.
func (net *network) param(ref model.Ref) []float32 {
	return net.model.Params[ref].Slice(net.mem.Params)
}

// buffer is param for the running statistics of a batch norm.
func (net *network) buffer(ref model.Ref) []float32 {
	return net.model.Buffers[ref].Slice(net.mem.Buffers)
}

// bufferSum returns the place to which a forward pass adds its batch statistics for a buffer.
func (net *network) bufferSum(ref model.Ref) []float32 {
	return net.model.Buffers[ref].Slice(net.mem.BufferSums)
}

// Forward implements host.Net. It runs a stage over the n rows of x. The tape holds a program until Backward or Release.
func (net *network) Forward(stage model.Stage, mode engine.Mode, x []float32, n int) (host.Tape, error) {
	p, err := net.acquire(key{stage, mode, n})
	if err != nil {
		return nil, err
	}
	t := &tape{p: p}
	// The factors of stochastic depth are copied, because the backward pass needs those of this forward pass.
	p.depthFactors = slices.Clone(net.mem.Keep)
	if mode != engine.Eval { // The backward pass reads the input, but the caller may reuse x after this call.
		t.x = net.arena.get(len(x))
		copy(t.x, x)
		x = t.x
	}
	if err := p.forward(x); err != nil {
		t.Release()
		return nil, fmt.Errorf("gorgonia: forward of the %v, %d rows: %w", stage, n, err)
	}
	return t, nil
}

// acquire takes an idle program for k, or builds one.
func (net *network) acquire(k key) (*program, error) {
	if list := net.idlePrograms[k]; len(list) > 0 {
		net.idlePrograms[k] = list[:len(list)-1]
		return list[len(list)-1], nil
	}
	// A new program may need buffers of other sizes, so the idle buffers are dropped.
	net.arena.trim()
	return net.newProgram(k)
}

// giveBack caches a program for the next forward pass with the same key. A key beyond maxKeys empties the cache first.
func (net *network) giveBack(p *program) {
	p.reset() // This returns the program's buffers to the arena.
	if net.idlePrograms[p.key] == nil && len(net.idlePrograms) == maxKeys {
		clear(net.idlePrograms)
	}
	net.idlePrograms[p.key] = append(net.idlePrograms[p.key], p)
}

// Backward implements host.Net. dOut is the gradient of the tape's output. ready, if not nil, is called with each range of the gradients
// as soon as it is complete. A head returns the gradient of its feature maps, which is valid until the next call. The tape is released.
func (net *network) Backward(hostTape host.Tape, dOut []float32, ready func(lo, hi int)) ([]float32, error) {
	t := hostTape.(*tape)
	defer t.Release()
	dMaps, err := t.p.backward(dOut, ready)
	if err != nil {
		return nil, fmt.Errorf("gorgonia: backward of the %v: %w", t.p.stage, err)
	}
	return dMaps, nil
}

// Close implements host.Net: all memory is Go's.
func (net *network) Close() error { return nil }

// tape is a program that is paused between its forward and its backward pass.
type tape struct {
	p *program  // nil once the tape is released
	x []float32 // copy of the input, from the arena; nil in Eval mode
}

// Out implements host.Tape. The output is valid until the tape is released.
func (t *tape) Out() []float32 {
	if t.p == nil {
		return nil
	}
	return t.p.out
}

// Release implements host.Tape. A second call does nothing.
func (t *tape) Release() {
	if t.p == nil {
		return
	}
	net := t.p.net
	net.giveBack(t.p)
	if t.x != nil {
		net.arena.put(t.x)
	}
	*t = tape{}
}

// The type op, in which this package's kernels enter a graph, must be an operation of Gorgonia.
var _ gg.Op = (*op)(nil)
