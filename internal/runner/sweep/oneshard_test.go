package sweep

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/job"
	"github.com/metrixml/metrix/internal/results/report"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/recipe"
)

// runOfTable resolves a single row as a table does.
func runOfTable(t *testing.T, o Grid, file string) *report.Run {
	t.Helper()
	points, err := gridPoints(o.Values)
	require.NoError(t, err)
	row, err := o.withOneShard(file).rowAt(t.Context(), file, points[0], nil)
	require.NoError(t, err)
	return row.Runs[0]
}

func TestThePapersLiveRowsTakeOneShardInATable(t *testing.T) {
	rows, err := grid(t).Rows(t.Context(), []string{"paper/sop", "sop/roadmap", "inshop/proxy_anchor_baseline"}, nil)
	require.NoError(t, err)
	live := 0
	for _, row := range rows {
		r := row.Runs[0].Recipe
		alone, err := recipe.Load(row.File)
		require.NoError(t, err)
		want := alone.Batch.Shards
		if row.InBuiltInSweep && r.Model.BatchNorm == "live" {
			want = 1
			live++
		}
		require.Equal(t, want, r.Batch.Shards, row.Name)
	}
	require.Equal(t, 9, live)
}

func TestWhatAUserSaysOfShardsAndDevicesStays(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*Grid)
		shards int
	}{
		"one worker":        {func(o *Grid) { o.Workers = 1 }, 1},
		"workers":           {func(o *Grid) { o.Workers = 2 }, 4},
		"workers as a key":  {func(o *Grid) { o.Set = append(o.Set, "workers=2") }, 4},
		"a grid of workers": {func(o *Grid) { o.Values = []string{"workers=1,2"} }, 4},
		"devices":           {func(o *Grid) { o.Devices = 2 }, 4},
		"shards":            {func(o *Grid) { o.Set = append(o.Set, "batch.shards=2") }, 2},
		"micro-batches":     {func(o *Grid) { o.Values = []string{"batch.micro=20,50"} }, 5},
		"a larger batch":    {func(o *Grid) { o.Set = append(o.Set, "batch.images=6") }, 4},
		"a smaller batch":   {func(o *Grid) { o.Set = append(o.Set, "batch.images=4") }, 1},
		"gradient cache":    {func(o *Grid) { o.Set = append(o.Set, "batch.gradient_cache=on") }, 4},
		"a grid of caches":  {func(o *Grid) { o.Values = []string{"batch.gradient_cache=off,on"} }, 4},
		"frozen batch norm": {func(o *Grid) { o.Values = []string{"model.batchnorm=frozen,live"} }, 4},
	} {
		o := grid(t)
		c.change(&o)
		require.Equal(t, c.shards, runOfTable(t, o, "sop/proxy_anchor_baseline").Recipe.Batch.Shards, name)
	}
}

func TestABegunTableKeepsItsShardsOnOtherWorkers(t *testing.T) {
	for workers, shards := range map[int]int{1: 1, 2: 4} {
		o := grid(t)
		o.Workers = workers
		begun := runOfTable(t, o, "sop/contrastive_baseline")
		require.NoError(t, rundir.Make(begun.Out))
		require.NoError(t, rundir.WriteRecipe(begun.Out, begun.Recipe))
		o.Workers = 3 - workers
		require.Empty(t, runOfTable(t, o, "sop/contrastive_baseline").Recipe.Changes(begun.Recipe))
		require.Equal(t, shards, runOfTable(t, o, "sop/proxy_anchor_baseline").Recipe.Batch.Shards)
		o.Purpose = job.Submit
		o.Elsewhere = map[string]*recipe.Recipe{filepath.Base(begun.Out): begun.Recipe}
		require.Equal(t, shards, runOfTable(t, o, "sop/proxy_anchor_baseline").Recipe.Batch.Shards)
	}
}

func TestABegunTableKeepsItsShardsWithAndWithoutTheGradientCache(t *testing.T) {
	for _, caches := range [][2]string{{"off", "on"}, {"on", "off"}} {
		o := grid(t)
		o.Set = append(o.Set, "batch.gradient_cache="+caches[0])
		begun := runOfTable(t, o, "sop/contrastive_baseline")
		require.NoError(t, rundir.Make(begun.Out))
		require.NoError(t, rundir.WriteRecipe(begun.Out, begun.Recipe))
		o.Set = append(o.Set, "batch.gradient_cache="+caches[1])
		require.Equal(t, begun.Recipe.Batch.Shards, runOfTable(t, o, "sop/proxy_anchor_baseline").Recipe.Batch.Shards)
	}
}

func TestAnEnlargedRowThatHasBegunDecidesNothingForOthers(t *testing.T) {
	o := grid(t)
	o.Values = []string{"batch.images=6,5"}
	begin(t, runOfTable(t, o, "sop/contrastive_baseline"))
	o.Values = []string{"batch.images=5,6"}
	require.Equal(t, 1, runOfTable(t, o, "sop/contrastive_baseline").Recipe.Batch.Shards)
}
