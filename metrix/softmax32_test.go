package metrix

import (
	"context"
	"math"
	"math/big"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/numeric/random"
)

// proxyBatch has rows from near their proxy, with a negligible loss, to far from it. The first row has the last class.
func proxyBatch(rows, classes, dim int) Batch {
	b := Batch{Dim: dim, Proxies: randomMatrix(1, classes, dim).data, Embeddings: randomMatrix(2, rows, dim).data}
	for i := range rows {
		label := classes - 1 - i/2*37%classes
		b.Labels = append(b.Labels, int32(label))
		for k := range dim {
			b.Embeddings[i*dim+k] += float32(i%4) * b.Proxies[label*dim+k]
		}
	}
	Normalize(b.Embeddings, b.Embeddings, dim)
	return b
}

type evaluated struct {
	value float64
	grad  Gradient
}

// evaluateRanges sums the ranges of anchors between some cuts.
func evaluateRanges(t *testing.T, f Form, b Batch, mix Mix, threads int, cuts ...int) evaluated {
	l, err := New(f, threads)
	require.NoError(t, err)
	e := evaluated{grad: Gradient{Embeddings: make([]float32, len(b.Embeddings)), Proxies: make([]float32, len(b.Proxies))}}
	for i := range len(cuts) - 1 {
		v, err := l.Evaluate(e.grad, b, mix, cuts[i], cuts[i+1])
		require.NoError(t, err)
		e.value += v.Total
	}
	return e
}

// bothRoundings returns a form without and with Float32.
func bothRoundings(t *testing.T, name string, scale float64) (general, fast Form) {
	general, err := NewForm(name, map[string]float64{"scale": scale})
	require.NoError(t, err)
	fast = general
	fast.Float32 = true
	return general, fast
}

// relativeError is the largest difference, as a share of the largest wanted magnitude.
func relativeError(want, got []float32) float64 {
	var difference, magnitude float64
	for i, v := range want {
		difference = max(difference, math.Abs(float64(v-got[i])))
		magnitude = max(magnitude, math.Abs(float64(v)))
	}
	return difference / magnitude
}

func TestFloat32SoftmaxAgreesWithTheGeneralEvaluation(t *testing.T) {
	const tolerance = 1e-4
	var largest float64
	for _, size := range [][3]int{{5, 2, 3}, {9, blockRows + 1, 20}, {70, 1700, 70}, {20, 100, blockInner + 30}, {blockInner + 9, 30, 8}} {
		rows, b := size[0], proxyBatch(size[0], size[1], size[2])
		for name, scale := range map[string]float64{"arcface": 64, "cosface": 2} {
			general, fast := bothRoundings(t, name, scale)
			want := evaluateRanges(t, general, b, Mix{}, 1, 0, 2, 2, rows)
			got := evaluateRanges(t, fast, b, Mix{}, 1, 0, 2, 2, rows)
			require.NotEqual(t, want, got, "float32 rounds otherwise")
			require.Equal(t, got, evaluateRanges(t, fast, b, Mix{}, 3, 0, 2, 2, rows), "threads change no bit")
			largest = max(largest, math.Abs(got.value/want.value-1),
				relativeError(want.grad.Embeddings, got.grad.Embeddings), relativeError(want.grad.Proxies, got.grad.Proxies))
			require.Less(t, largest, tolerance, "%s, size %v", name, size)
		}
	}
	t.Logf("largest relative difference: %.2g", largest)
}

func TestFloat32SoftmaxComputesOnlyWhatIsAskedFor(t *testing.T) {
	_, f := bothRoundings(t, "arcface", 64)
	b := proxyBatch(8, 200, 16)
	want := evaluateRanges(t, f, b, Mix{}, 1, 0, 8)
	l, err := New(f, 1)
	require.NoError(t, err)
	got := Gradient{Embeddings: make([]float32, len(b.Embeddings)), Proxies: make([]float32, len(b.Proxies))}
	for _, grad := range []Gradient{{}, {Embeddings: got.Embeddings}, {Proxies: got.Proxies}} {
		v, err := l.Evaluate(grad, b, Mix{}, 0, 8)
		require.NoError(t, err)
		require.Equal(t, want.value, v.Total)
	}
	require.Equal(t, want.grad, got)
}

func TestFloat32LeavesOtherBatchesToTheGeneralEvaluation(t *testing.T) {
	general, fast := bothRoundings(t, "arcface", 64)
	for name, change := range map[string]func(b *Batch, mix *Mix){
		"mixup":        func(_ *Batch, mix *Mix) { *mix = Mix{Level: LevelEmbed, Weight: 0.4, Lambda: 0.3} },
		"one class":    func(b *Batch, _ *Mix) { *b = proxyBatch(8, 1, 16) },
		"a tiny proxy": func(b *Batch, _ *Mix) { scaleRow(b.Proxies[:16], b.Proxies[:16], 1e-25) },
		"a huge proxy": func(b *Batch, _ *Mix) { scaleRow(b.Proxies[:16], b.Proxies[:16], 1e25) },
	} {
		b, mix := proxyBatch(8, 20, 16), Mix{}
		change(&b, &mix)
		require.Equal(t, evaluateRanges(t, general, b, mix, 1, 0, 8), evaluateRanges(t, fast, b, mix, 1, 0, 8), name)
	}
}

func TestFloat32SoftmaxRefusesBadProxiesAndObeysItsContext(t *testing.T) {
	_, f := bothRoundings(t, "arcface", 64)
	l, err := New(f, 1)
	require.NoError(t, err)
	b := proxyBatch(8, 20, 16)
	ctx, cancel := context.WithCancel(t.Context())
	evaluate, err := l.Prepare(ctx, b, Mix{})
	require.NoError(t, err)
	cancel()
	_, err = evaluate(Gradient{}, 0, 8)
	require.ErrorIs(t, err, context.Canceled)
	grad := Gradient{Embeddings: make([]float32, len(b.Embeddings))}
	newSoftmax32(f, 1).evaluate(ctx, grad, b, 0, 8)
	require.Equal(t, make([]float32, len(b.Embeddings)), grad.Embeddings, "the work itself has stopped")

	b.Proxies[16] = float32(math.NaN())
	_, err = l.Evaluate(Gradient{}, b, Mix{}, 0, 8)
	require.ErrorContains(t, err, "proxy 1 has squared norm NaN")
}

func TestExp32IsAccurateAndHasTheSameBitsInVectors(t *testing.T) {
	r := random.Of(1, random.Test)
	x := []float32{0, -40, -1e30, float32(math.Inf(-1))}
	for range 100_000 {
		x = append(x, float32(r.Range(-45, 0)))
	}
	got, sums := slices.Clone(x), make([]float32, len(x))
	expAndSum(got, sums, make([]float32, len(x)))
	require.Equal(t, got, sums)
	for i, v := range x {
		if got[i] != exp32(v) || math.Abs(float64(got[i])/math.Exp(max(float64(v), -40))-1) > 3e-7 {
			t.Fatalf("e^%v is %v in a vector and %v alone", v, got[i], exp32(v))
		}
	}
}

func TestFMA32RoundsOnce(t *testing.T) {
	wide := func(v float32) *big.Float { return big.NewFloat(float64(v)).SetPrec(600) }
	const halfway = 1 + 0x1p-12 // its square lies halfway between two float32
	cases := [][3]float32{{halfway, halfway, 0}, {halfway, halfway, 0x1p-80}, {halfway, -halfway, -0x1p-80}, {halfway, halfway, -0x1p-80}}
	for c := range slices.Chunk(randomMatrix(1, 1000, 3).data, 3) {
		cases = append(cases, [3]float32(c))
	}
	for _, c := range cases {
		sum := wide(c[0])
		want, _ := sum.Add(sum.Mul(sum, wide(c[1])), wide(c[2])).Float32()
		require.Equal(t, want, fma32(c[0], c[1], c[2]), "%v", c)
	}
}
