package sweep

import (
	"runtime"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/cluster/launch"
	"github.com/metrixml/metrix/internal/job"
	"github.com/metrixml/metrix/internal/results/report"
	"github.com/metrixml/metrix/recipe"
	"github.com/metrixml/metrix/retrieval"
)

func TestEachTableOfThePaperHasTwelveRowsWithThreeScores(t *testing.T) {
	paths, published, err := expand([]string{"paper/sop", "paper/cub", "paper/cars", "paper/inshop"})
	require.NoError(t, err)
	require.Len(t, paths, 48)
	for _, path := range paths {
		r, err := recipe.Load(path)
		require.NoError(t, err)
		require.Len(t, published[path], 3, path)
		require.Equal(t, 1, r.Workers, "one run takes one GPU")
		for _, score := range published[path] {
			require.Contains(t, r.Eval.Recall, score.K, path)
		}
	}
	require.Equal(t, retrieval.RecallAt{K: 10, Value: 0.92}, published["sop/multi_similarity_metrix_feature"][1])
}

func TestConcurrentRunsShareNeitherRanksNorCores(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(8))
	r := recipe.Default()
	r.Engine.Name, r.Workers = "gorgonia", 2
	runs := slices.Repeat([]pending{{Run: &report.Run{Recipe: r}}}, 3)
	require.Equal(t, []launch.Settings{{Beside: true, Cores: 2}, {Beside: true, Cores: 3, FirstRank: 2}, {Beside: true, Cores: 3, FirstRank: 4}},
		Grid{Parallel: 5}.slots(launch.Settings{}, runs, 0))
	require.Equal(t, []launch.Settings{{}}, Grid{Parallel: 5}.slots(launch.Settings{}, runs[:1], 0), "a single run has the machine")
}

func TestNoMoreRunsAtOnceThanTheGPUsTake(t *testing.T) {
	r := recipe.Default()
	r.Workers = 2
	runs := slices.Repeat([]pending{{Run: &report.Run{Recipe: r}}}, 8)
	o := Grid{Parallel: 6, Request: job.Request{Say: t.Logf}}
	for gpus, want := range map[int]int{0: 6, 1: 1, 5: 2, 8: 4, 16: 6} {
		require.Len(t, o.slots(launch.Settings{}, runs, gpus), want, "%d GPUs", gpus)
	}
}
