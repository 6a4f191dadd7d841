package job

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/eval/split"
	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/models/weights"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/internal/testenv"
	"github.com/metrixml/metrix/recipe"
)

// auto prepares a request as --resume=auto does, and begins its run if that is new. It returns the job, and what it has said.
func auto(t *testing.T, q Request, set ...string) (*Job, string) {
	t.Helper()
	var said strings.Builder
	q.Events = func(e event.Event) { fmt.Fprintln(&said, e.Line()) }
	q.Set = slices.Concat(q.Set, set)
	q.Purpose = DryRun
	q.Repeated = true
	q.OnlyOwn = true
	j := prepared(t, q)
	if !j.Resume {
		j.Recipe.Engine.Used = "gorgonia"
		require.NoError(t, split.Store(j.Out, j.Split))
		require.NoError(t, rundir.WriteRecipe(j.Out, j.Recipe))
		require.NoError(t, os.WriteFile(rundir.JournalFile(j.Out), nil, 0o666))
	}
	return j, said.String()
}

func folderOf(t *testing.T, q Request, set ...string) string {
	t.Helper()
	j, _ := auto(t, q, set...)
	return j.Out
}

func unnamed(t *testing.T) Request {
	q := request(t, "name=r", "engine.name=gorgonia")
	q.Out = ""
	return q
}

func TestEachCommandFindsItsOwnRun(t *testing.T) {
	testenv.Long(t)
	q := unnamed(t)
	require.NoError(t, os.Mkdir("checkpoints", 0o777), "the working directory is no run")
	commands := [][]string{
		{"optimizer.lr=0.01"}, {"seed=2"}, {"batch.shards=2", "batch.classes=4"}, {"batch.classes=4"}, {"schedule.name=cosine", "train.steps=7"},
		{"schedule.name=cosine"}, {"data.fit=squeeze"}, nil,
	}
	var folders []string
	for _, set := range commands {
		folders = append(folders, folderOf(t, q, set...))
	}
	require.Len(t, slices.Compact(slices.Sorted(slices.Values(folders))), len(commands))
	require.NoError(t, os.RemoveAll(folders[1]), "a gap in the numbers")
	for i, set := range commands {
		require.Equal(t, folders[i], folderOf(t, q, set...), set)
	}
	_, said := auto(t, q, "optimizer.lr=0.02")
	require.Contains(t, said, "would not have begun the one in runs/r-8 (optimizer.lr is 0.02 instead of")

	q.Out = folders[0]
	q.Repeated = true
	q.OnlyOwn = true
	_, err := Prepare(t.Context(), q)
	require.ErrorContains(t, err, "instead of 0.01; choose another folder with --out")
}

func TestARunIsStillFoundAfterWhatAResumeAllows(t *testing.T) {
	q := unnamed(t)
	q.Set = append(q.Set, "schedule.name=constant", "batch.classes=64") // more than the data has
	first := folderOf(t, q, "train.steps=4")
	require.Equal(t, first, folderOf(t, q))
	require.Equal(t, first, folderOf(t, q, "train.steps=9", "eval.recall=[1,3]", "workers=2", "engine.threads=1"))
	photos(t, "lmnop")
	require.Equal(t, first, folderOf(t, q), "with more classes")
}

func TestWhatTheMachineDecidedDoesNotCount(t *testing.T) {
	q := unnamed(t)
	q.Set = []string{"name=r"}
	q.Purpose = DryRun
	q.Target = func(*recipe.Recipe) (bool, bool) { return true, true }
	j := prepared(t, q)
	require.Equal(t, "bf16", j.Recipe.Engine.Precision)
	j.Recipe.Engine.Used = "xla"
	j.Recipe.Data.Decoder = map[string]string{"go": "turbo", "turbo": "go"}[j.Recipe.Data.Decoder]
	q.Target = func(*recipe.Recipe) (bool, bool) { return false, false }
	difference, err := newPreparation(q).differenceFrom(t.Context(), j.Out, j.Recipe)
	require.NoError(t, err)
	require.Empty(t, difference)
}

func TestAnotherDatasetHasItsOwnRun(t *testing.T) {
	q := unnamed(t)
	first := folderOf(t, q)
	require.NoError(t, os.Rename("photos", "moved"))
	photos(t, "pqrstuvwxy")
	require.NotEqual(t, first, folderOf(t, q))
	q.Data = "moved"
	require.Equal(t, first, folderOf(t, q))
}

// saveModel gives a run one checkpoint, whose weights all have one value.
func saveModel(t *testing.T, run string, step int64, weight float32, set ...string) {
	r, err := recipe.Parse("own", []byte("{model: {arch: conv4, norm: group, width: 8, dim: 6}, data: {size: 16}}"), set)
	require.NoError(t, err)
	network, err := r.NewNetwork()
	require.NoError(t, err)
	tensors := weights.Tensors(network, slices.Repeat([]float32{weight}, network.NumParams()), make([]float32, network.NumBuffers()))
	require.NoError(t, os.RemoveAll(run))
	m := checkpoint.Manifest{Run: "own", RecipeHash: r.Hash(), Recipe: string(r.Canonical()), Step: step, Seed: 1}
	_, err = checkpoint.Save(rundir.Checkpoints(run), m, map[string][]checkpoint.Tensor{rundir.ModelFile: tensors}, 1)
	require.NoError(t, err)
}

func TestARunBelongsToItsInitialModel(t *testing.T) {
	for _, flag := range []string{"--from", "--model"} {
		q := unnamed(t)
		from := func(model string) string {
			t.Helper()
			own := q
			if flag == "--model" {
				return folderOf(t, own, "model.pretrained="+model)
			}
			own.From = model
			return folderOf(t, own)
		}
		saveModel(t, "first", 4, 1)
		saveModel(t, "first2", 4, 2)
		second := from("first2")
		first := from("first")
		require.Len(t, slices.Compact([]string{first, second, folderOf(t, q), first}), 4, flag)

		require.NoError(t, os.Rename("first2", "moved"))
		require.Equal(t, second, from("moved"), "%s has moved", flag)
		require.Equal(t, second, from("first2"), "%s is gone", flag)
		saveModel(t, "first", 8, 3)
		require.Equal(t, first, from("./first"), "%s has trained on", flag)
		whole, err := filepath.Abs("moved")
		require.NoError(t, err)
		require.Equal(t, second, from(whole))

		saveModel(t, "first", 4, 5)
		require.NotEqual(t, first, from("first"), "%s was trained anew", flag)
	}
}
