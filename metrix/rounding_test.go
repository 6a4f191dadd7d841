package metrix_test

import (
	"math"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/metrix"
)

// An image that is drawn twice is a positive at distance 0: no term above zero, though float32 makes its
// similarity 1 only to within 1e-6.
func TestEqualRowsAreNoTermsAboveZero(t *testing.T) {
	const dim = 512
	p := randomProblem(4, []int32{0, 0, 0, 1, 1, 1, 2, 2, 2, 0, 1, 2}, 3, dim)
	for i := 0; i < len(p.x); i += 3 {
		p.x[i+1] = p.x[i]
	}
	rows, labels := p.ends(metrix.Example)
	above := func(x float64) int { // zero in float64, too
		if x > 1e-9 {
			return 1
		}
		return 0
	}
	for _, memory := range []int{0, 3} {
		p.memory = memory
		batch := len(rows) - memory
		var pos, neg float64
		var nPos, nNeg int
		for a := range batch {
			for i := range rows {
				switch s := inner(rows[a], rows[i]); {
				case i == a:
				case labels[i] == labels[a]:
					pos, nPos = pos+hinge(1-s), nPos+above(1-s)
				default:
					neg, nNeg = neg+hinge(s-0.1), nNeg+above(s-0.1)
				}
			}
		}
		v, _, _ := evaluate(t, loss(t, reduced(t, "contrastive", map[string]float64{"margin": 0.1}, "nonzero"), 2), p, metrix.Mix{})
		require.InDelta(t, pos/float64(nPos)+neg/float64(nNeg), v.Total, 1e-5)
	}
}

// What is left of two nearly opposite rows has a length that their float32 similarity does not tell.
func TestMixesOfNearlyOppositeRows(t *testing.T) {
	for _, memory := range []int{0, 2} {
		p := randomProblem(4, []int32{0, 0, 1, 1, 2}, 3, 64)
		p.memory = memory
		u, w := unit(p.x[1]), unit(p.x[0])
		for _, n := range []int{2, 4} { // the mixes are 0.01 and 0.005 long
			for k := range u {
				p.x[n][k] = float64(float32(-u[k] + 0.04/float64(n)*w[k]))
			}
		}
		for name, tolerance := range map[string]float64{"contrastive": 1e-5, "multi_similarity": 5e-4} {
			params := map[string]float64{"beta": 2, "gamma": 5, "margin": 0.3}
			if name == "contrastive" {
				params = map[string]float64{"margin": 0.1}
			}
			mix, row := metrix.Mix{Weight: 1, Lambda: 0.5, Memory: true}, paper(name, params)
			v, x, _ := evaluate(t, loss(t, form(t, name, params), 2), p, mix)
			_, mixed := p.loss(row, mix, 0, len(p.x)-memory)
			require.InDelta(t, mixed, v.Mixed, 1e-5, name)
			want, _ := p.gradient(row, mix)
			d := distance(join(want)[:len(x)], x)
			t.Logf("%s, memory of %d: largest relative difference of a gradient %.1e", name, memory, d)
			require.Less(t, d, tolerance, name)
		}
	}
}

// The mix of two opposite rows has no direction. Wherever they stand in the batch, the other mixes are as always.
func TestAMixWithoutDirectionLeavesTheOthersAlone(t *testing.T) {
	p := randomProblem(4, []int32{0, 0, 1, 1, 1}, 2, 8)
	for k, v := range p.x[0] {
		p.x[2][k] = -v
	}
	mixed := func() float64 {
		v, _, _ := evaluate(t, loss(t, form(t, "multi_similarity", map[string]float64{"beta": 2, "gamma": 5}), 1), p, metrix.Mix{Weight: 1, Lambda: 0.5})
		return v.Mixed
	}
	want := mixed()
	p.x[2], p.x[4] = p.x[4], p.x[2]
	require.InDelta(t, want, mixed(), 1e-6)
}

// Two opposite rows are one class each, so each anchor has one mix, whose similarity is 0.
func TestAMixWithoutDirectionIsOrthogonalToItsAnchor(t *testing.T) {
	p := randomProblem(4, []int32{0, 1}, 2, 1)
	p.x[0][0], p.x[1][0] = 1, -1
	mix := metrix.Mix{Weight: 1, Lambda: 0.5, Pairs: metrix.AnchorNegative}
	v, _, _ := evaluate(t, loss(t, form(t, "multi_similarity", map[string]float64{"beta": 2, "gamma": 2, "margin": 0}), 1), p, mix)
	require.InDelta(t, math.Log(1.5), v.Mixed, 1e-6)
}
