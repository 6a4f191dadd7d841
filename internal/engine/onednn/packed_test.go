package onednn

import (
	"fmt"
	"math"
	"runtime"
	"slices"
	"testing"
	"unsafe"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/model"
)

// withPackedKernels returns the engine in single precision, or skips the test.
func withPackedKernels(t *testing.T) *opener {
	e := available(t, engine.F32).(*opener)
	if !e.lib.matmul {
		t.Skip("these kernels need AVX-512")
	}
	return e
}

// backboneOf is a network with the batched kernels, whose backbone is some layers.
func backboneOf(t *testing.T, in model.Shape, layers ...model.Layer) *model.Network {
	m, err := model.Assemble("packed", in, layers, []model.Layer{&model.AvgMaxPool{}, &model.L2Norm{}})
	require.NoError(t, err)
	m.BatchedKernels = true
	return m
}

// packedOps returns the packed convolutions of a call for one row.
func packedOps(t *testing.T, net *network) (ops []*packedOp) {
	for _, o := range evalProgram(t, net, 1).graph.ops {
		if packed, ok := o.op.(*packedOp); ok {
			ops = append(ops, packed)
		}
	}
	return ops
}

// blockedRows is noise in the blocked layout, with blocks of 16 channels.
type blockedRows struct {
	words                   []uint16
	bf16                    int64
	channels, height, width int64
}

func newBlockedRows(g geometry, channels, height, width int64, seed uint64) blockedRows {
	return blockedRows{probeValues(g.rows*channels*height*width*4>>g.bf16, seed), g.bf16, channels, height, width}
}

// at returns a value, which is 0 outside the map.
func (b blockedRows) at(row, channel, y, x int64) float64 {
	if y < 0 || y >= b.height || x < 0 || x >= b.width {
		return 0
	}
	i := (((row*b.channels+channel)/16*b.height+y)*b.width+x)*16 + channel%16
	if b.bf16 != 0 {
		return float64(math.Float32frombits(uint32(b.words[i]) << 16))
	}
	return float64(math.Float32frombits(uint32(b.words[2*i+1])<<16 | uint32(b.words[2*i])))
}

// The kernel matches the definition of a convolution, for any window. Its bits depend neither on the division into calls, nor on whether
// the output replaces the other branch. The sizes give several chains and chunks, short tiles, and tiles that span rows.
func TestPackedKernelMatchesTheDefinition(t *testing.T) {
	lib := withPackedKernels(t).lib
	for _, g := range []geometry{
		{rows: 3, in: 16, out: 32, height: 1, width: 1, kernelHeight: 1, kernelWidth: 1, stride: 1},
		{rows: 2, in: 400, out: 96, height: 11, width: 13, kernelHeight: 1, kernelWidth: 1, stride: 1, relu: 1},
		{rows: 3, in: 48, out: 64, height: 9, width: 6, kernelHeight: 1, kernelWidth: 1, stride: 2},
		{rows: 2, in: 112, out: 64, height: 5, width: 9, kernelHeight: 3, kernelWidth: 3, stride: 1, pad: 1, relu: 1},
		{rows: 2, in: 32, out: 64, height: 15, width: 8, kernelHeight: 3, kernelWidth: 3, stride: 2, pad: 2},
		{rows: 1, in: 32, out: 32, height: 9, width: 12, kernelHeight: 2, kernelWidth: 4, stride: 2},
	} {
		g.outHeight = (g.height+2*g.pad-g.kernelHeight)/g.stride + 1
		g.outWidth = (g.width+2*g.pad-g.kernelWidth)/g.stride + 1
		for paired := range int64(1 + asInt(lib.isa == pairedISA)) {
			g.bf16, g.paired = paired, paired
			t.Run(fmt.Sprintf("%d to %d, paired %d", g.in, g.out, paired), func(t *testing.T) { testPackedKernel(t, lib, g) })
		}
	}
}

func testPackedKernel(t *testing.T, lib *library, g geometry) {
	c, w := &convolution{lib: lib, base: g}, &worker{}
	t.Cleanup(c.close) // This also keeps c on the heap, where the kernels read its geometry.
	defer w.release(lib)
	require.NoError(t, w.equip(lib, lib.scratchOf("packed", [8]int64{int64(c.geometryAddress())}), 0))
	taps := c.taps()
	x, other := newBlockedRows(g, g.in, g.height, g.width, 1), newBlockedRows(g, g.out, g.outHeight, g.outWidth, 2)
	words := probeValues(4*(g.in*taps+2)*g.out, 3)
	numbers := unsafe.Slice((*float32)(unsafe.Pointer(&words[0])), len(words)/2)
	factors, bias, weights := numbers[:g.out], numbers[g.out:2*g.out], numbers[2*g.out:]
	require.NoError(t, c.reserve(forward, int64(4*len(weights))))
	w.run(lib.find("packed_weights", 0), [10]uintptr{floats(weights), c.packed[forward].Address, floats(factors), c.geometryAddress()}, [8]int64{})
	compute := func(y, other blockedRows, ranges ...int64) {
		w.run(lib.find("packed", 0), [10]uintptr{
			addressOf(x.words), c.packed[forward].Address, floats(bias), addressOf(y.words), w.scratch.Address, c.geometryAddress(), addressOf(other.words),
		}, [8]int64(slices.Concat(ranges, make([]int64, 4))))
	}

	area := g.outHeight * g.outWidth
	y := newBlockedRows(g, g.out, g.outHeight, g.outWidth, 4)
	compute(y, other, 0, g.rows*area, 0, g.out)
	precision := []float64{1e-5, 2e-2}[g.bf16]
	for i := range g.rows * g.out * area {
		row, o, top, left := i/area/g.out, i/area%g.out, i%area/g.outWidth, i%g.outWidth
		want := float64(bias[o]) + other.at(row, o, top, left)
		squares := 1.0
		for k := range g.in * taps {
			value := x.at(row, k/taps, top*g.stride-g.pad+k%taps/g.kernelWidth, left*g.stride-g.pad+k%g.kernelWidth)
			term := value * float64(weights[o*g.in*taps+k]*factors[o])
			want += term
			squares += term * term
		}
		if g.relu != 0 {
			want = max(want, 0)
		}
		require.InDelta(t, want, y.at(row, o, top, left), precision*math.Sqrt(squares), "row %d, channel %d, pixel %d, %d", row, o, top, left)
	}

	const someTiles = tilePixels + 3
	for first := int64(0); first < g.rows*area; first += someTiles {
		for o := int64(0); o < g.out; o += tileChannels {
			compute(other, other, first, min(first+someTiles, g.rows*area), o, o+tileChannels)
		}
	}
	require.True(t, slices.Equal(y.words, other.words))
}

// In single precision, a layer with a folded norm has the bits of the matrix product with the folded weights. Stored embeddings have them.
func TestPackedKernelHasTheBitsOfTheMatrixProduct(t *testing.T) {
	e := withPackedKernels(t)
	for _, channels := range []int{192, 448, 1216} { // one chain, two, and four of unequal length
		in := model.Shape{C: channels, H: 5, W: 9}
		conv := func(bias bool) model.Layer {
			return &model.Conv{Name: "conv", In: channels, Out: channels, Kernel: 1, Stride: 1, Bias: bias}
		}
		norm := &model.BatchNorm{Name: "bn", Channels: channels}
		packed := opened(t, e, backboneOf(t, in, &model.Residual{Main: []model.Layer{conv(false), norm}}, &model.ReLU{}), 1)
		x := noise(3 * in.Size())
		got := features(t, packed, x)
		fused := packedOps(t, packed)[0]
		require.NotNil(t, fused.other)

		plain := opened(t, e, backboneOf(t, in, &model.Residual{Main: []model.Layer{conv(true)}}, &model.ReLU{}), 1)
		c := evalProgram(t, plain, 1).graph.convs[0]
		require.True(t, c.matmul)
		for i, weight := range packed.param(fused.c.w) {
			plain.param(c.w)[i] = weight * fused.c.factor[i/channels]
		}
		copy(plain.param(c.b), fused.c.offset)
		require.True(t, slices.Equal(features(t, plain, x), got), "%d channels", channels)
	}
}

// A fused sum overwrites its other branch only when no part of a row still reads that.
func TestFusedSumsHaveTheBitsOfABatch(t *testing.T) {
	e := withPackedKernels(t)
	engines := []*opener{e}
	if e.lib.isa == pairedISA {
		engines = append(engines, available(t, engine.BF16).(*opener).Paired().(*opener))
	}
	// With one processor, the parts of a row run one after the other. An early write then always precedes the read that it spoils.
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	const channels = 192
	count := 0
	conv := func(side int) []model.Layer {
		count++
		return []model.Layer{
			&model.Conv{Name: fmt.Sprint("conv", count), In: channels, Out: channels, Kernel: side, Stride: 1, Pad: side / 2},
			&model.BatchNorm{Name: fmt.Sprint("bn", count), Channels: channels},
		}
	}
	m := backboneOf(t, model.Shape{C: channels, H: 15, W: 15},
		&model.Residual{Main: conv(3)}, // The other branch is the input.
		&model.Residual{Main: conv(1)},
		&model.Residual{Main: append(conv(1), &model.ReLU{})},                                                 // This ReLU comes before the sum.
		&model.Residual{Main: slices.Concat(conv(3), conv(1))},                                                // A window reads it in the same section.
		&model.Residual{Main: slices.Concat(conv(1), conv(1)), Shortcut: conv(1)},                             // It is written in the same section.
		&model.Residual{Main: []model.Layer{&model.Residual{Main: slices.Concat(conv(1), conv(3), conv(1))}}}, // It is read afterwards.
		&model.Residual{Main: slices.Concat(conv(1), conv(3), conv(1))},
	)
	x := noise(2 * m.Input.Size())
	unfused := *m
	unfused.BatchedKernels = false
	near := features(t, opened(t, e, &unfused, 1), x)
	for _, e := range engines {
		want := features(t, opened(t, e, m, 1), x)
		require.InDeltaSlice(t, near, want, float64(slices.Max(near))*[]float64{1e-4, 3e-2}[asInt(e.paired)])
		for _, threads := range []int{2, 6} {
			net := opened(t, e, m, threads)
			require.True(t, slices.Equal(want[:m.Features.Size()], features(t, net, x[:m.Input.Size()])), "%s, %d threads", e.Description(), threads)
			ops := packedOps(t, net)
			last := ops[len(ops)-1]
			require.Same(t, last.other.buf, last.y.buf)
		}
	}
}

// productWithNorm is a network whose backbone is one layer for the packed kernels.
func productWithNorm(t *testing.T, side int) *model.Network {
	const channels = 384
	return backboneOf(t, model.Shape{C: channels, H: side, W: side},
		&model.Conv{Name: "conv", In: channels, Out: channels, Kernel: 1, Stride: 1}, &model.BatchNorm{Name: "bn", Channels: channels})
}

func TestPackedWeightsFollowTheParameters(t *testing.T) {
	e, m := withPackedKernels(t), productWithNorm(t, 3)
	used, fresh, x := opened(t, e, m, 1), opened(t, e, m, 1), noise(m.Input.Size())
	before := features(t, used, x)
	for _, net := range []*network{used, fresh} {
		slices.Reverse(net.mem.Params)
		*net.mem.Version++
	}
	require.NotEqual(t, before, features(t, used, x))
	require.Equal(t, features(t, fresh, x), features(t, used, x))
}

// A layer that the matrix products would not compute keeps its kernel, and with it its bits.
func TestOnlyMatrixProductsArePackedInSinglePrecision(t *testing.T) {
	e, m := withPackedKernels(t), productWithNorm(t, 3)
	require.Len(t, packedOps(t, opened(t, e, m, 1)), 1)
	require.Empty(t, packedOps(t, opened(t, e.ChannelsLast(), m, 1)))
	m.BatchedKernels = false
	require.Empty(t, packedOps(t, opened(t, e, m, 1)))
}

func TestPackedKernelsTakeWholeBlocksAndSmallWindows(t *testing.T) {
	require.True(t, suitsPacked(geometry{in: 16, out: 32, kernelHeight: 3, kernelWidth: 3}))
	require.False(t, suitsPacked(geometry{in: 24, out: 32, kernelHeight: 3, kernelWidth: 3}))
	require.False(t, suitsPacked(geometry{in: 16, out: 48, kernelHeight: 3, kernelWidth: 3}))
	require.False(t, suitsPacked(geometry{in: 16, out: 32, kernelHeight: 4, kernelWidth: 4}))
}

// More threads never leave a layer to one of them.
func TestManyThreadsShareAPackedLayer(t *testing.T) {
	const threads = 64
	net := opened(t, withPackedKernels(t), productWithNorm(t, 15), threads)
	require.True(t, slices.ContainsFunc(evalProgram(t, net, 1).forward.sections, func(s *section) bool { return s.parts == threads }))
}

// Rows with few pixels share one pass over the weights. Larger ones go in spans.
func TestPackedLayersTakeSmallRowsTogether(t *testing.T) {
	e := withPackedKernels(t)
	const rows = 24
	for side, tasks := range map[int]int{2: 4, 9: 0} {
		m := productWithNorm(t, side)
		net, x := opened(t, e, m, 2), noise(rows*m.Input.Size())
		count := 0
		for _, s := range evalProgram(t, net, rows).forward.sections {
			count += len(s.extra)
		}
		require.Equal(t, tasks, count, "%d pixels", side)
		var apart []float32
		for row := range slices.Chunk(x, m.Input.Size()) {
			apart = append(apart, features(t, net, row)...)
		}
		require.True(t, slices.Equal(apart, features(t, net, x)), "%d pixels", side)
	}
}

// The tasks of small maps share the channels, so none may overwrite the input that another still reads.
func TestTasksOfAFusedSumKeepTheirInput(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	plain := productWithNorm(t, 2)
	m := backboneOf(t, plain.Input, &model.Residual{Main: plain.Backbone})
	e, x := withPackedKernels(t), noise(3*m.Input.Size())
	require.True(t, slices.Equal(features(t, opened(t, e, m, 1), x), features(t, opened(t, e, m, 3), x)))
}

// The parts of some rows cover each pixel and each channel once.
func TestSharesOfAPackedLayerCoverItsRows(t *testing.T) {
	for _, shape := range []model.Shape{{C: 32, H: 1, W: 1}, {C: 64, H: 56, W: 56}, {C: 384, H: 257, W: 1}, {C: 2048, H: 7, W: 7}} {
		o := &packedOp{y: &value{shape: shape}}
		for parts := 1; parts <= 64; parts++ {
			rows, panels := 1+parts%3, int64(shape.C/tileChannels)
			covered := make([]int, int64(rows)*pixels(o.y)*panels)
			for _, share := range o.shares(rows, parts) {
				for pixel := share[0]; pixel < share[1]; pixel++ {
					for channel := share[2]; channel < share[3]; channel += tileChannels {
						covered[pixel*panels+channel/tileChannels]++
					}
				}
			}
			require.Equal(t, []int{1}, slices.Compact(covered), "%v in %d parts", shape, parts)
		}
	}
}
