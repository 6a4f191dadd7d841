package onednn

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/host"
	"github.com/metrixml/metrix/internal/numeric/processors"
	"github.com/metrixml/metrix/model"
)

// opened is a network with random weights, none of which is zero or one.
func opened(t testing.TB, e engine.Engine, m *model.Network, threads int) *network {
	b := engine.NewBlocks(m, 0)
	m.Init(b.Weights, b.Buffers, 1)
	for i, v := range noise(len(b.Weights)) {
		b.Weights[i] += 0.01 * v
	}
	net, err := e.(*opener).openNetwork(m, &host.Memory{Params: b.Weights, Buffers: b.Buffers, Version: &b.Version}, threads)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, net.Close()) })
	return net.(*network)
}

// features is the output of the backbone for some images.
func features(t testing.TB, net *network, x []float32) []float32 {
	tape, err := net.Forward(model.Backbone, engine.Eval, x, len(x)/net.model.Input.Size())
	require.NoError(t, err)
	defer tape.Release()
	return tape.Out()
}

// evalProgram is the program of features for so many rows.
func evalProgram(t testing.TB, net *network, rows int) *program {
	p, err := net.newProgram(key{model.Backbone, engine.Eval, rows, false})
	require.NoError(t, err)
	return p
}

// beginning is a network with the first layers of an architecture.
func beginning(t testing.TB, spec model.Spec, layers int) *model.Network {
	spec.Dim = 8
	m, err := model.Build(spec)
	require.NoError(t, err)
	m, err = model.Assemble(spec.Arch, m.Input, m.Backbone[:layers], []model.Layer{&model.AvgMaxPool{}, &model.L2Norm{}})
	require.NoError(t, err)
	return m
}

// Few images have the features that they have in a batch, for any number of threads, and their work is divided.
func TestPartsOfARowHaveTheBitsOfABatch(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	blocked := available(t, engine.F32).(*opener)
	engines := []engine.Engine{blocked, blocked.ChannelsLast()}
	if blocked.lib.isa == pairedISA {
		engines = append(engines, available(t, engine.BF16).(*opener).Paired())
	}
	for _, m := range []*model.Network{
		beginning(t, model.Spec{Arch: "resnet50", Side: 96}, 8),
		beginning(t, model.Spec{Arch: "resnet18", Side: 128, Norm: "group", Width: 48}, 7),
		beginning(t, model.Spec{Arch: "vit_s14", Side: 168, Width: 192}, 5),
		beginning(t, model.Spec{Arch: "convnext_tiny", Side: 128}, 3),
	} {
		for _, e := range engines {
			const rows = 3
			x := noise(rows * m.Input.Size())
			want := features(t, opened(t, e, m, 1), x)
			for _, threads := range []int{2, 5, 64} {
				name := fmt.Sprintf("%s on %s, %d threads", m.Name, e.Description(), threads)
				net := opened(t, e.(*opener).Sharing(threads), m, 1)
				for _, n := range []int{1, rows} {
					require.True(t, slices.Equal(want[:n*m.Features.Size()], features(t, net, x[:n*m.Input.Size()])), "%s, %d rows", name, n)
				}
				if blocked.lib.pointwise { // elsewhere, oneDNN may rule it out
					require.True(t, slices.ContainsFunc(evalProgram(t, net, 1).forward.sections, func(s *section) bool { return s.parts == threads }), name)
				}
			}
		}
	}
}

// In bfloat16, the convolutions of a single image are divided, too.
func TestConvolutionsInBF16AreDivided(t *testing.T) {
	e := available(t, engine.BF16).(*opener)
	if e.lib.isa != pairedISA {
		t.Skip("needs a processor with AVX-512 and its bf16, but without AMX")
	}
	net := opened(t, e.Paired(), beginning(t, model.Spec{Arch: "resnet18", Side: 64}, 5), 2)
	var parts []int
	for _, o := range evalProgram(t, net, 1).graph.ops {
		if conv, ok := o.op.(*convOp); ok {
			parts = append(parts, len(conv.parts))
		}
	}
	require.Equal(t, []int{2, 2, 2}, parts) // The first has three input channels, which oneDNN pads.
}

// The probe tells another order of summation from the same one, although an output in bfloat16 hides that on noise.
func TestProbeSeesTheOrderOfSumsInBF16(t *testing.T) {
	e := available(t, engine.BF16)
	for _, in := range []int{3, 40, 64} { // a plain image, a last block that is not full, and whole blocks
		layer := &model.Conv{Name: "conv", In: in, Out: 32, Kernel: 5, Stride: 2, Pad: 2}
		m, err := model.Assemble("conv", model.Shape{C: in, H: 16, W: 16}, []model.Layer{layer}, []model.Layer{&model.AvgMaxPool{}, &model.L2Norm{}})
		require.NoError(t, err)
		c := evalProgram(t, opened(t, e, m, 1), 1).graph.convs[0]
		same := func(w *worker, x, weights, bias, y uintptr) {
			w.runPrimitive(c, c.firstPrimitive[forward], x, weights, bias, y)
		}
		require.True(t, c.probe(same, 1, true), "%d channels", in)

		bytes, _ := c.rowBytes()
		x, block := probeValues(bytes, 1), 16*16*c.inputBlock()
		c.makeTermsCancel(x, nil)
		fromX := func(w *worker, _, weights, bias, y uintptr) { same(w, addressOf(x), weights, bias, y) }
		require.True(t, c.probe(fromX, 1, true), "%d channels", in)
		second := slices.Clone(x[block : 2*block])
		copy(x[block:], x[2*block:3*block])
		copy(x[2*block:], second) // With equal weights, only the order of each sum has changed.
		require.False(t, c.probe(fromX, 1, true), "%d channels", in)
	}
}

func TestPartsCoverARow(t *testing.T) {
	for _, p := range []partition{{byChannels, 16}, {byChannels, 48}, {byChannels, 384}, {byPixels, 257}, {byHeads, 6}} {
		for parts := 1; parts < 40; parts++ {
			var end int64
			for part := range parts {
				lo, hi := p.bounds(part, parts)
				require.Equal(t, end, lo)
				require.True(t, p.cutAxis != byChannels || hi%partChannels == 0)
				end = hi
			}
			require.Equal(t, p.count, end)
		}
	}
}

// The spare threads belong to other replicas, so they are not used while another replica computes.
func TestSpareThreadsAreForAReplicaThatComputesAlone(t *testing.T) {
	e := available(t, engine.F32).(*opener).Sharing(4)
	m := beginning(t, model.Spec{Arch: "conv4", Side: 16}, 1)
	first, second := opened(t, e, m, 2), opened(t, e, m, 2)
	first.busy.Add(1)
	require.Len(t, evalProgram(t, first, 1).freeWorkers(), 4)
	require.Len(t, evalProgram(t, first, 4).freeWorkers(), 2)
	second.busy.Add(1)
	require.Len(t, evalProgram(t, first, 1).freeWorkers(), 2)
}

// BenchmarkSingleImage is the latency of a backbone.
func BenchmarkSingleImage(b *testing.B) {
	ways := map[string]func(b *testing.B) engine.Engine{
		"blocked": func(b *testing.B) engine.Engine { return available(b, engine.F32) },
		"last":    func(b *testing.B) engine.Engine { return available(b, engine.F32).(*opener).ChannelsLast() },
		"paired":  func(b *testing.B) engine.Engine { return available(b, engine.BF16).(*opener).Paired() },
	}
	for _, arch := range []string{"vit_s14", "resnet50", "resnet18"} {
		for way, open := range ways {
			for _, threads := range []int{1, 2} {
				b.Run(fmt.Sprintf("%s/%s/threads=%d", arch, way, threads), func(b *testing.B) {
					defer processors.Spare(threads)() // as in metrix serve
					m, err := model.Build(model.Spec{Arch: arch, Side: 224, Dim: 8})
					require.NoError(b, err)
					net, x := opened(b, open(b), m, threads), noise(m.Input.Size())
					features(b, net, x)
					start := cpuSeconds()
					for b.Loop() {
						features(b, net, x)
					}
					b.ReportMetric(1000*(cpuSeconds()-start)/float64(b.N), "cpu-ms/op")
				})
			}
		}
	}
}
