package metrix_test

import (
	"math"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/numeric/random"
	"github.com/metrixml/metrix/metrix"
)

// Slopes far beyond the published ones, on rows that coincide and rows that are opposite: e^(1000)
// is not a number float64 holds, the loss must still be one. Rows that coincide have a distance without a slope.
func TestSteepFormsStayFinite(t *testing.T) {
	rows := [][]float64{{1, 0, 0}, {1, 0, 0}, {1, 1e-7, 0}, {-1, 0, 0}, {1, 0, 1e-7}, {-1, 1e-7, 0}, {0, 1, 0}}
	proxies := [][]float64{{1, 0, 0}, {-1, 0, 0}, {1, 0, 1e-6}, {0, 0, 1}, {0, 1, 0}, {0, -1, 0}, {1, 1, 0}}
	steep := map[string]float64{"beta": 1e4, "gamma": 1e4, "alpha": 1e4, "temperature": 1e-4}
	for _, name := range metrix.Forms() {
		params := form(t, name, nil).Constants
		for key := range params {
			if value, ok := steep[key]; ok {
				params[key] = value
			}
		}
		f := form(t, name, params)
		for _, labels := range [][]int32{{0, 0, 0, 0, 1, 1, 2}, {0, 0, 0, 0, 0, 0, 0}, {0, 1, 2, 3, 4, 5, 6}} {
			p := problem{x: rows, labels: labels, proxies: proxies}
			for _, pairs := range []metrix.PairType{metrix.PositiveNegative, metrix.AnchorNegative} {
				v, x, byProxy := evaluate(t, loss(t, f, 1), p, fitting(f, metrix.Mix{Weight: 0.4, Lambda: 0.5, Pairs: pairs}))
				require.False(t, math.IsNaN(v.Total) || math.IsInf(v.Total, 0), name)
				requireFinite(t, x)
				requireFinite(t, byProxy)
			}
		}
	}
}

// With beta = gamma = k the multi-similarity loss tends to [m - s_p]+ + [s_n - m]+ over the hardest
// pair as k grows: a check of the stable form far outside the range of e^x.
func TestSteepMultiSimilarityIsAHinge(t *testing.T) {
	p := problem{x: [][]float64{{1, 0}, {0.6, 0.8}, {0.8, 0.6}}, labels: []int32{0, 0, 1}}
	l := loss(t, form(t, "multi_similarity", map[string]float64{"beta": 1e5, "gamma": 1e5, "margin": 0.7}), 1)
	v, _, _ := evaluate(t, l, p, metrix.Mix{})
	// anchors: 0 has s_p 0.6, s_n 0.8; 1 has s_p 0.6, s_n 0.96; 2 has no positive, s_n 0.96.
	require.InDelta(t, ((0.1+0.1)+(0.1+0.26)+0.26)/3, v.Total, 1e-4)
}

// One class only: no negatives, nothing to mix. All classes distinct: no positives.
func TestAnchorsWithoutPositivesOrNegativesCount(t *testing.T) {
	for _, labels := range [][]int32{{0, 0, 0}, {0, 1, 2}} {
		p := randomProblem(4, labels, 3, 5)
		for caseName, c := range cases() {
			for kind, mix := range kinds() {
				n := 3 // examples and proxies alike
				clean, mixed := p.loss(paper(c.name, c.params), mix, 0, n)
				v, x, _ := evaluate(t, loss(t, form(t, c.name, c.params), 1), p, mix)
				require.InDelta(t, clean, v.Clean, 1e-5*(1+abs(clean)), "%s, %s", caseName, kind)
				require.InDelta(t, mixed, v.Mixed, 1e-5*(1+abs(mixed)), "%s, %s", caseName, kind)
				requireFinite(t, x)
			}
		}
	}
}

// Labels that a float32 cannot tell apart are different classes.
func TestLargeLabelsStayApart(t *testing.T) {
	p := randomProblem(4, []int32{0, 1, 0, 1}, 2, 5)
	want, _, _ := evaluate(t, loss(t, form(t, "multi_similarity", nil), 1), p, metrix.Mix{})
	p.labels = []int32{16777216, 16777217, 16777216, 16777217}
	got, _, _ := evaluate(t, loss(t, form(t, "multi_similarity", nil), 1), p, metrix.Mix{})
	require.Equal(t, want, got)
}

// Hardest >= |N| is all negatives, and 0 is all negatives.
func TestHardestOfAllIsAll(t *testing.T) {
	p := mixedBatch()
	for _, name := range metrix.Forms() {
		l := loss(t, form(t, name, nil), 1)
		want, x, _ := evaluate(t, l, p, fitting(l.Form(), metrix.Mix{Weight: 1, Lambda: 0.4}))
		got, y, _ := evaluate(t, l, p, fitting(l.Form(), metrix.Mix{Weight: 1, Lambda: 0.4, Hardest: 100}))
		require.Equal(t, want, got)
		require.Equal(t, x, y)
	}
}

// The strictly-positive reduction of mixed pairs, against plain counting.
func TestNonZeroReductionOfMixedPairs(t *testing.T) {
	p := randomProblem(6, []int32{0, 1, 0, 1, 2, 2, 0}, 3, 5)
	f := reduced(t, "contrastive", map[string]float64{"margin": 0.2}, "nonzero")
	const lam = 0.35
	v, _, _ := evaluate(t, loss(t, f, 2), p, metrix.Mix{Weight: 0.4, Lambda: lam})
	var pos, neg, nPos, nNeg float64
	rows, labels := p.ends(metrix.Example)
	for a := range rows {
		for i := range rows {
			for n := range rows {
				if i == a || labels[i] != labels[a] || labels[n] == labels[a] {
					continue
				}
				s := inner(rows[a], mixOf(lam, rows[i], rows[n]))
				if x := lam * hinge(1-s); x > 0 {
					pos, nPos = pos+x, nPos+1
				}
				if x := (1 - lam) * hinge(s-0.2); x > 0 {
					neg, nNeg = neg+x, nNeg+1
				}
			}
		}
	}
	require.InEpsilon(t, pos/nPos+neg/nNeg, v.Mixed, 1e-6)
}

func TestNormalizeBackwardIsTheDerivative(t *testing.T) {
	const dim, h = 5, 1e-3
	r := random.Of(9, random.Test)
	x, dy := make([]float32, 2*dim), make([]float32, 2*dim)
	for i := range x {
		x[i], dy[i] = float32(r.Norm())*3, float32(r.Norm())
	}
	clear(x[dim:]) // a row of zeros stays zero and gets no gradient
	value := func() (sum float64) {
		y := make([]float32, len(x))
		metrix.Normalize(y, x, dim)
		for i := range y {
			sum += float64(y[i]) * float64(dy[i])
		}
		return sum
	}
	got := make([]float32, len(x))
	got[0] = 10 // added to
	metrix.NormalizeBackward(got, dy, x, dim)
	got[0] -= 10
	for i := range dim {
		was := x[i]
		x[i] = was + h
		up := value()
		x[i] = was - h
		down := value()
		x[i] = was
		require.InDelta(t, (up-down)/(2*h), got[i], 2e-3)
	}
	require.Equal(t, make([]float32, dim), got[dim:])
	requireFinite(t, got)
}

func TestRowsWithoutUnitLengthAreRefused(t *testing.T) {
	_, good := randomProblem(1, []int32{0, 0, 1}, 2, 4).batch(4)
	try := func(change func(*metrix.Batch), rows *metrix.MixedRows) error {
		b := good
		change(&b)
		_, err := loss(t, form(t, "proxy_anchor", nil), 1).Evaluate(metrix.Gradient{}, b, metrix.Mix{Weight: 1, Rows: rows}, 0, 2)
		return err
	}
	nan := append([]float32{float32(math.NaN())}, good.Embeddings[1:]...)
	require.ErrorContains(t, try(func(b *metrix.Batch) { b.Embeddings = make([]float32, 12) }, nil), "embedding row 0 has norm 0")
	require.ErrorContains(t, try(func(b *metrix.Batch) { b.Embeddings = nan }, nil), "embedding row 0 is not a number")
	require.ErrorContains(t, try(func(b *metrix.Batch) { b.Proxies = make([]float32, 8) }, nil), "proxy 0 has squared norm 0")
	none := &metrix.MixedRows{Embeddings: make([]float32, 4), First: []int32{0}, Second: []int32{2}, Lambda: []float32{1}}
	require.ErrorContains(t, try(func(*metrix.Batch) {}, none), "mixed row 0 has norm 0")
}
