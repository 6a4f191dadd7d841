package metrix

import (
	"math"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/numeric/random"
)

// The expected values are insightface's: cos(t + m), and beyond a half turn cos(t) - m sin(pi - m).
func TestArcFacesMarginAtEveryAngle(t *testing.T) {
	for _, margin := range []float64{0.1, 0.5, 1.5} {
		for degrees := 1.0; degrees <= 180; degrees++ {
			angle := degrees * math.Pi / 180
			want := math.Cos(angle + margin)
			if angle+margin > math.Pi {
				want = math.Cos(angle) - margin*math.Sin(math.Pi-margin)
			}
			got, _ := angularMargin(margin)(math.Cos(angle))
			require.InDelta(t, want, got, 1e-12, "margin %v at %v degrees", margin, degrees)
		}
	}
}

// Processors round float32 similarities differently, and may reverse a near tie. The choice follows the exact similarities.
func TestRoundingDoesNotDecideTheHardestNegative(t *testing.T) {
	const ulp = 1.0 / (1 << 24)
	b := Batch{Dim: 2, Embeddings: []float32{1, 0, 0.6, 0.8, 0.6 + ulp, 0.8}, Labels: []int32{0, 1, 2}}
	for off := range 2 * (b.Dim + 2) {
		rounding := float32(off) * ulp
		chosen := make([]int32, 1)
		chooseRow(chosen, new(scratch), b, 0, 0, []float32{1, 0.6 + rounding, 0.6 + ulp - rounding})
		require.Equal(t, []int32{2}, chosen, "off by %d units in the last place", off)
	}
}

// insightface widens the angle only below pi - m.
func TestArcFaceIsLinearFromItsThresholdOn(t *testing.T) {
	const m = 0.5
	threshold := -math.Cos(m)
	y, dy := angularMargin(m)(threshold)
	require.InDeltaSlice(t, []float64{threshold - m*math.Sin(m), 1}, []float64{y, dy}, 1e-12)
	y, _ = angularMargin(m)(math.Nextafter(threshold, 0))
	require.InDelta(t, -1, y, 1e-12)
}

// The size of the sample decides every lambda of a run.
func TestStratifiedDrawsTakeTheLeastSampleThatFitsTheClasses(t *testing.T) {
	for n, size := range map[int]int{1: 1024, 3: 1026, 32: 1024, 1023: 2046, 1025: 1025} {
		r := random.Of(1, random.Test)
		sample := make([]float32, size)
		for i := range sample {
			sample[i] = float32(r.Beta(2, 2))
		}
		slices.Sort(sample)
		var want, got []float32
		for i := r.IntN(size / n); i < size; i += size / n {
			want = append(want, sample[i])
		}
		for _, d := range stratifiedDraws(random.Of(1, random.Test), LevelConfig{Alpha: 2}, 0, n) {
			got = append(got, d.Lambda)
		}
		slices.Sort(got)
		require.Equal(t, want, got, "%d classes", n)
	}
}

func TestAnchorsWithNothingToCompareHaveNoTerms(t *testing.T) {
	terms := hardestTriplet().terms
	require.Equal(t, []int{0, 0, 1}, []int{terms(0, 3), terms(3, 0), terms(2, 3)})

	f, err := NewForm("subcenter_arcface", map[string]float64{"centers": 2})
	require.NoError(t, err)
	for _, n := range []Neighbors{{S: []float64{0.1, 0.2}, Positives: 2}, {S: []float64{0.1, 0.2, 0.3, 0.4}}} {
		value, nonzero := f.Listwise.Loss(n)
		require.Zero(t, value)
		require.Zero(t, nonzero)
	}
}

// The batch has three classes of two rows. Each anchor has one positive and four negatives.
func TestFactorsAreAnchorsPerTerm(t *testing.T) {
	b := proxyBatch(6, 5, 4)
	for reduction, want := range map[string][]float64{"paper": {1, 1, 1, 1}, "mean": {1, 0.25, 0.25, 0.25}} {
		f, err := NewFormReduced("contrastive", nil, reduction)
		require.NoError(t, err)
		l, err := New(f, 1)
		require.NoError(t, err)
		got := l.Factors(b, Mix{Level: LevelEmbed, Weight: 0.4, Lambda: 0.3})
		require.InDeltaSlice(t, want, got[:], 1e-12, reduction)
	}
}
