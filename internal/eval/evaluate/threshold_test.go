package evaluate

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/numeric/random"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/metrix"
)

// drawn are searches whose known images are right at similarities around 0.7, and whose strangers come to about a given one.
func drawn(seed uint64, n int, strangers float64) *Searches {
	s, d := new(Searches), random.Of(seed, random.Test)
	for i := range n {
		o := scoring.Observation{Class: int32(i % 20), Group: int64(i)}
		s.known = append(s.known, search{Observation: o, similarity: float32(0.7 + 0.1*d.Norm()), correct: i%4 > 0, lacksMatch: false})
		s.impostors = append(s.impostors, search{Observation: o, similarity: float32(strangers + 0.1*d.Norm()), correct: false, lacksMatch: true})
	}
	return s
}

func TestTheThresholdRejectsAtMostATenthOfNewCorrectImages(t *testing.T) {
	fresh := drawn(0, 4000, 0.4)
	for _, n := range []int{20, 100, 1000} {
		lost := 0.0
		for seed := range uint64(40) {
			point, whyNot := drawn(1+seed, n, 0.1).Calibrate(20)
			require.Empty(t, whyNot)
			lost += fresh.Effect(point.Threshold).Lost.Share() / 40
		}
		require.InDelta(t, 0.07, lost, 0.03, "calibrated on %d", n)
	}
}

func TestNoThresholdIsStoredWhereItCannotHelp(t *testing.T) {
	two := drawn(1, 100, 0.1)
	two.standIns, two.impostors = two.impostors, nil
	for why, s := range map[string]*Searches{"too few classes": two, "too few to calibrate": drawn(1, 8, 0.4), "of the impostors": drawn(1, 100, 0.7)} {
		point, whyNot := s.Calibrate(2)
		require.Nil(t, point)
		require.Contains(t, whyNot, why)
	}
	_, whyNot := drawn(1, 20, 0.9).Calibrate(20)
	require.Contains(t, whyNot, "rejects 0 % of the correct matches", "with so few, the threshold is the lowest of them")
}

func TestFramesOfOneRecordingAreNoticed(t *testing.T) {
	for recorded, name := range map[bool]func(i int) int{true: func(i int) int { return i }, false: func(i int) int { return i * 7 % 30 }} {
		split := &dataset.Split{Classes: []string{"a", "b", "c", "d"}}
		for i := range 120 {
			split.Images = append(split.Images, dataset.Image{Path: fmt.Sprint("frame", name(i%30), ".jpg"), Class: i / 30})
		}
		rows := RowsOf(split, 64)
		for i := range uint64(120) {
			recording, own := random.Of(1, random.Test, i/3), random.Of(2, random.Test, i)
			for k := range 64 {
				rows.X[int(i)*64+k] = float32(recording.Norm()+own.Norm()) / 11.3
			}
		}
		metrix.Normalize(rows.X, rows.X, 64)
		r, err := FindRelated(t.Context(), split, rows, NearInFeatures, 1)
		require.NoError(t, err)
		require.Empty(t, r.Pairs, "they are alike, but no near-duplicates")
		require.Equal(t, recorded, r.Sequences(), "%+v", r)
	}
}

func TestTheTradeOffHoldsOnNewImagesWhereNoThresholdIsStored(t *testing.T) {
	s, fresh := drawn(1, 2000, 0.65), drawn(2, 2000, 0.65)
	point, _ := s.Calibrate(20)
	require.Nil(t, point)
	all := s.TradeOff()
	for i, lost := range []float64{0.01, 0.05, 0.1, 0.2, 0.3, 0.5} {
		e := fresh.Effect(all[i].Threshold)
		require.InDelta(t, lost, e.Lost.Share(), 0.05)
		require.InDelta(t, all[i].Accepted.Share(), e.Accepted.Share(), 0.05)
	}
	require.Empty(t, drawn(1, 8, 0.4).TradeOff())
}
