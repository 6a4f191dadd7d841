package xla

import (
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"unsafe"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/enginetest"
	"github.com/metrixml/metrix/internal/numeric/parallel"
	"github.com/metrixml/metrix/internal/standin"
	"github.com/metrixml/metrix/metrix"
	"github.com/metrixml/metrix/model"
)

// h100 describes a card to XLA's compiler.
const h100 = `
gpu_device_info {
	cuda_compute_capability { major: 9 } core_count: 132 fpus_per_core: 128 threads_per_warp: 32
	threads_per_block_limit: 1024 threads_per_core_limit: 2048 clock_rate_ghz: 1.98
	block_dim_limit_x: 2147483647 block_dim_limit_y: 65535 block_dim_limit_z: 65535
	registers_per_core_limit: 65536 registers_per_block_limit: 65536
	shared_memory_per_block: 49152 shared_memory_per_core: 233472 shared_memory_per_block_optin: 232448
	device_memory_size: 85899345920 memory_bandwidth: 3352320000000 l2_cache_size: 52428800
}
platform_name: "CUDA" device_description_str: "NVIDIA H100 80GB HBM3"
runtime_version { major: 12 minor: 9 } dnn_version_info { major: 9 minor: 10 }`

// target is a description of devices that need not be there.
type target struct {
	*plugin
	topology handle
	toolkit  string
	costs    sync.Map // cost by the text of a program
}

// Entries that only this test uses.
const (
	topologyCreate entry = 82
	compileFor     entry = 89
)

// newTarget describes a machine with eight H100s to NVIDIA's plugin, or skips the test.
func newTarget(t testing.TB) *target {
	from := pluginIn(standin.Packages(t))
	require.NotNil(t, from)
	p, err := load(from.Path)
	require.NoError(t, err)
	p.functions = unsafe.Slice(&p.functions[0], compileFor+1)
	text := func(name, text string) option {
		o := newOption(name, 0, handle(unsafe.StringData(text)))
		o.count = uintptr(len(text))
		return o
	}
	options := []option{text("target_config", h100), text("topology", "1x1x8")}
	args := struct {
		header
		name     *byte
		length   uintptr
		options  *option
		count    uintptr
		topology handle
		_        room
	}{options: &options[0], count: uintptr(len(options))}
	require.NoError(t, call(p, topologyCreate, &args))
	return &target{plugin: p, topology: args.topology, toolkit: from.toolkit()}
}

// compile compiles a program, which cannot be run, for one GPU or for all eight, with further options.
func (t *target) compile(text string, more ...byte) error {
	devices := []uint64{0}
	if strings.Contains(text, "replica_groups") {
		devices = []uint64{0, 1, 2, 3, 4, 5, 6, 7}
	}
	options := append(compileOptions("cuda", devices, t.toolkit), more...)
	args := struct {
		header
		topology      handle
		source        *source
		options       *byte
		optionsLength uintptr
		client        handle
		compiled      handle
		_             room
	}{topology: t.topology, source: newSource(text), options: unsafe.SliceData(options), optionsLength: uintptr(len(options))}
	return call(t.plugin, compileFor, &args)
}

// NVIDIA's compiler takes the programs of all losses and of the training steps of a small network with either norm, with deterministic operations, on a machine
// without a card.
func TestCompilesForNVIDIA(t *testing.T) {
	card := newTarget(t)
	texts := lossPrograms(t)
	// The budgets compile a ResNet in bf16.
	texts = append(texts, programsOf(t, model.Spec{Arch: "conv4", Side: 32, Dim: 8, Width: 8}, engine.BF16)...)
	texts = append(texts, programsOf(t, model.Spec{Arch: "conv4", Side: 32, Dim: 8, Width: 8, Norm: "batch"}, engine.F32)...)
	texts = slices.Compact(slices.Sorted(slices.Values(texts)))
	parallel.For(runtime.GOMAXPROCS(0), len(texts), func(_, i int) { assert.NoError(t, card.compile(texts[i]), texts[i]) })
}

// lossPrograms evaluate every loss of 4 anchors, and find its summands above zero.
func lossPrograms(t *testing.T) (texts []string) {
	for _, name := range metrix.Forms() {
		f, err := metrix.NewForm(name, nil)
		require.NoError(t, err)
		loss, b := formOf(f), &builder{function: &function{}, precision: "HIGHEST"}
		in := func() tensor { return b.input("f32", 4, 12) }
		factor := b.input("f64", 4)
		of := pairTable{builder: b, s: in(), label: in(), member: in(), positiveColumns: b.input("i32", 4, 2), margin: b.input("f32", 12)}
		y, back := loss.formula(of, [2]tensor{factor, factor})
		results := []tensor{y, back(factor)}
		if loss.nonZeroSummands != nil {
			positive, negative := loss.nonZeroSummands(of)
			results = append(results, positive, negative)
		}
		texts = append(texts, b.program(results...).text.Value())
	}
	return texts
}

// programsOf returns what a training step on bytes runs.
func programsOf(t *testing.T, spec model.Spec, precision engine.Precision) (texts []string) {
	plugin, e := newIdle(t, 1, 80, precision, spec.Dim)
	m, err := model.Build(spec)
	require.NoError(t, err)
	const rows = 8
	tr := enginetest.NewTrainer(t, e, m, rows, 2, metrix.Mix{Weight: 0.4, Lambda: 0.6, Hardest: 3})
	tr.Alone = true
	tr.Step(t, ramp(rows*m.Input.Size()), 1e-3)
	images := engine.Input{Pixels: make([]byte, rows*m.Input.Size()), Mirrored: make([]bool, rows), Deviation: [3]float32{1, 1, 1}}
	tape, err := tr.Forward(images, rows, engine.Forward{Mode: engine.Eval})
	require.NoError(t, err)
	tape.Release()
	for _, p := range plugin.programs {
		texts = append(texts, p.text)
	}
	return texts
}
