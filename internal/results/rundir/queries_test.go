package rundir

import (
	"math"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/numeric/random"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/testenv"
)

// twoRuns simulates two models on 60 classes of 20 queries. Both find the same classes and queries hard. The second gains 0.03 on
// average, and from -0.17 to 0.23 in a class.
func twoRuns(trial uint64) [2]*scoring.Queries {
	draw, pair := random.Of(1, random.HoldOut, trial), [2]*scoring.Queries{{}, {}}
	for class := range 60 {
		recall, gain := 0.25+0.5*draw.Float64(), 0.03+0.4*(draw.Float64()-0.5)
		for range 20 {
			hard := draw.Float64()
			for k, q := range pair {
				hit := float32(scoring.Observation{}.Is(hard < recall+float64(k)*gain).Value)
				q.Class, q.Group, q.Hit, q.AP = append(q.Class, int32(class)), append(q.Group, int64(len(q.Group))), append(q.Hit, hit), append(q.AP, hit)
			}
		}
	}
	return pair
}

func TestTwoPairedStandardErrorsCoverTheTrueDifference(t *testing.T) {
	testenv.Long(t)
	const trials = 500
	var covered, coveredUnclustered float64
	for trial := range uint64(trials) {
		pair := twoRuns(trial)
		d := scoring.Paired([][2]*scoring.Queries{pair})
		covered += scoring.Observation{}.Is(math.Abs(d.RecallAt1-0.03) <= 2*d.RecallError).Value / trials
		for i := range pair[0].Class {
			pair[0].Class[i], pair[1].Class[i] = int32(i), int32(i)
		}
		d = scoring.Paired([][2]*scoring.Queries{pair})
		coveredUnclustered += scoring.Observation{}.Is(math.Abs(d.RecallAt1-0.03) <= 2*d.RecallError).Value / trials
	}
	t.Logf("coverage: %.3f, without clustering %.3f", covered, coveredUnclustered)
	require.InDelta(t, 0.95, covered, 0.025)
	require.Less(t, coveredUnclustered, 0.85)
}

func TestOnlyScoresOfTheSameQueriesArePaired(t *testing.T) {
	pair := twoRuns(0)
	require.Equal(t, &scoring.Difference{Pairs: 1}, scoring.Paired([][2]*scoring.Queries{{pair[0], pair[0]}}))
	pair[1].Digest = "other"
	require.Nil(t, scoring.Paired([][2]*scoring.Queries{pair}))
	require.Nil(t, scoring.Paired(nil))
}

func TestSeedsThatDisagreeRaiseTheStandardError(t *testing.T) {
	pair := twoRuns(0)
	one, both := scoring.Paired([][2]*scoring.Queries{pair}), scoring.Paired([][2]*scoring.Queries{pair, {pair[1], pair[0]}})
	require.InDelta(t, 0, both.RecallAt1, 1e-12)
	require.InEpsilon(t, math.Abs(one.RecallAt1), both.RecallError, 1e-9)
}

func FuzzReadQueries(f *testing.F) {
	f.Add(`{"step":1,"class":[1,2],"group":[1,2],"recall_at_1":[0,1],"map_at_r":[0.5,1]}`)
	f.Add(`{"step":1,"class":[1,2],"group":[1],"recall_at_1":[],"map_at_r":null}`)
	f.Fuzz(func(t *testing.T, text string) {
		out := t.TempDir()
		require.NoError(t, os.WriteFile(filepath.Join(out, EvaluatedQueries), []byte(text), 0o666))
		if q, err := ReadQueries(out, EvaluatedQueries, 1); err == nil {
			require.Zero(t, scoring.Paired([][2]*scoring.Queries{{q, q}}).RecallAt1)
		}
	})
}
