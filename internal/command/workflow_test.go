package command

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/eval/split"
	"github.com/metrixml/metrix/internal/job"
	"github.com/metrixml/metrix/internal/message/storedtext"
	"github.com/metrixml/metrix/internal/models/trained"
	"github.com/metrixml/metrix/internal/models/weights"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/testenv"
)

// train, sweep, standalone workers, which are what a Kubernetes Job runs, and a Go program all test, refit and deliver alike.
func TestEveryWayToTrainDeliversTheSameModel(t *testing.T) {
	testenv.Long(t)
	w := newWorkspace(t)
	inFolder(t)
	tiled(t, "photos/c%02d/%d.png", 0, 20, 0, 6)
	w.data = "photos"
	set := []string{"seed=1", "train.eval_every_steps=4", "optimizer.lr=0.02"}
	var flags []string
	for _, s := range set {
		flags = append(flags, "--set", s)
	}
	want := w.train(t, append(flags, "--out", "train")...)
	require.Less(t, want.Best.Step, want.Steps, "or the test would not have to load the best model")
	require.True(t, want.Finished)
	require.True(t, want.Tested.Validated)
	best := answers[evalReport](t, "eval", "train/best", "photos", "--engine", "gorgonia")
	require.Equal(t, want.Test.Recall, best.Metrics.Recall, "eval takes the run's split")
	require.Equal(t, best.Metrics, answers[evalReport](t, "eval", "train", "photos", "--engine", "gorgonia").Metrics, "and the model from before the refit")
	require.Contains(t, answers[evalReport](t, "eval", "train", "photos", "--split", "all").Note, "trained on 120 of these 120 queries")

	says(t, append([]string{"sweep", w.recipe, "--data", "photos", "--out", "sweep", "--seeds", "1", "--workers", "1"}, flags...)...)
	_, err := Library{Recipe: w.recipe, Data: "photos", Out: "library", Set: set}.Train(t.Context())
	require.NoError(t, err)
	c := startByHand(t, w, 1)
	pods := func() {
		var all []*exec.Cmd
		for range 2 {
			pod := program(t, "worker", append([]string{"--nats", c.url, "--recipe", w.recipe, "--data", "photos", "--out", "job", "--min-workers", "1", "--threads", "1"}, flags...)...)
			require.NoError(t, pod.Start())
			all = append(all, pod)
		}
		for _, pod := range all {
			require.NoError(t, pod.Wait())
		}
	}
	pods()
	pods() // which come too late
	for _, out := range []string{"train", "sweep/tiny-s1", "library", "job"} {
		got, err := rundir.ReadResult(out)
		require.NoError(t, err)
		require.True(t, got.Finished, out)
		require.Equal(t, want.Test, got.Test, out)
		require.Equal(t, want.Tested, got.Tested, out)
		require.Equal(t, want.Refit.ParameterHash, got.Refit.ParameterHash, out)
	}
	page, err := os.ReadFile("train/report.html")
	require.NoError(t, err)
	require.Contains(t, string(page), "test: ")
	require.Contains(t, string(page), fmt.Sprintf(" %d test queries, the nearest image", want.Test.Queries))
	require.Contains(t, string(page), storedtext.InGlossaryTerms(want.Tested.Description, want.Tested.Description))
}

// stopAt cancels a context when a text is written.
type stopAt struct {
	text   string
	cancel func()
}

func (s stopAt) Write(b []byte) (int, error) {
	if strings.Contains(string(b), s.text) {
		s.cancel()
	}
	return len(b), nil
}

func TestARunWhoseRefitIsPendingIsNotFinished(t *testing.T) {
	testenv.Long(t)
	w := newWorkspace(t)
	inFolder(t)
	tiled(t, "photos/c%02d/%d.png", 0, 20, 0, 6)
	l := Library{Recipe: w.recipe, Data: "photos", Out: "calm"}
	want, err := l.Train(t.Context())
	require.NoError(t, err)

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	l.Out, l.Log = "run", stopAt{"refit on all", cancel}
	_, err = l.Train(ctx)
	require.ErrorIs(t, err, context.Canceled)
	stopped, err := rundir.ReadResult("run")
	require.NoError(t, err)
	require.False(t, stopped.Finished)
	require.Equal(t, "refit", stopped.Pending)
	require.Equal(t, want.Test, stopped.Test)

	tiled(t, "photos/a%02d/%d.png", 30, 31, 0, 6)
	l.Resume = true
	got, err := l.Train(t.Context())
	require.NoError(t, err)
	require.True(t, got.Finished)
	require.Equal(t, want.Test, got.Test, "a class that was added is no part of the run")
	require.Equal(t, want.Refit.ParameterHash, got.Refit.ParameterHash)
}

func TestFineTuningThatDoesNotHelpDeliversTheEarlierModel(t *testing.T) {
	testenv.Long(t)
	for name, write := range map[string]func(*testing.T){
		"without splits": func(t *testing.T) { tiled(t, "photos/c%02d/%d.png", 0, 20, 0, 8) },
		"given splits": func(t *testing.T) {
			tiled(t, "photos/train/c%02d/%d.png", 0, 20, 0, 6)
			tiled(t, "photos/test/c%02d/%d.png", 0, 20, 6, 8)
		},
	} {
		t.Run(name, func(t *testing.T) {
			inFolder(t)
			write(t)
			first := answers[trainReport](t, append([]string{"train", "photos", "--out", "first"}, tinyBackbone...)...)
			require.NotEqual(t, "pretrained", first.Final.Chosen().String())
			second := answers[trainReport](t, "train", "photos", "--from", "first", "--out", "second", brief[0], "--set=train.steps=1", "--set=optimizer.lr=1e-9")
			require.Zero(t, second.Best.Step)
			require.Equal(t, first.Test.Recall, second.Test.Recall)
			require.NotContains(t, strings.Join(second.Tested.Warnings, " "), "initial model")
			other := answers[trainReport](t, "train", "photos", "--from", "first", "--out", "other", brief[0], "--set=train.steps=1", "--set=optimizer.lr=1e-9", "--protocol=new")
			require.Contains(t, strings.Join(other.Tested.Warnings, " "), "the initial model was", "it has another split")
			var models [3]weights.Model
			for i, out := range []string{"first", "second", "other"} {
				n, err := trained.Open(t.Context(), out, nil)
				require.NoError(t, err)
				require.Equal(t, first.Best.Threshold.Threshold, *n.Threshold())
				models[i], err = n.Exported()
				require.NoError(t, err)
			}
			require.Equal(t, models[0].Params, models[1].Params)
			require.Equal(t, models[0].Params, models[2].Params)
		})
	}
}

func TestCopiesAcrossGivenSplitsAreCounted(t *testing.T) {
	inFolder(t)
	tiled(t, "photos/train/c%02d/%d.png", 0, 6, 0, 6)
	tiled(t, "photos/test/c%02d/%d.png", 0, 6, 5, 7)
	r := answers[trainReport](t, append([]string{"train", "photos", "--out", "run"}, tinyBackbone...)...)
	require.Equal(t, 6, r.Test.Queries)
	require.Contains(t, r.Tested.Warnings[0], "6 of the 12 queries have an identical training file")
}

func TestGroupsOfATableOrAPatternAreHeldOutTogether(t *testing.T) {
	inFolder(t)
	table := "path,label,video\n"
	for i := range 8 * 12 {
		file := fmt.Sprintf("photos/c%d/v%d-%d.png", i/12, i/3, i)
		tiles(t, file, 100+i/3, i) // which says nothing of its class
		table += fmt.Sprintf("%s,c%d,%d\n", file, i/12, i/3)
	}
	require.NoError(t, os.WriteFile("t.csv", []byte(table), 0o644))
	says(t, "data", "pack", "t.csv", "pack", "--side", "0")
	for i, data := range [][]string{{"t.csv"}, {"pack"}, {"photos", "--pattern", `^(?P<label>[^/]+)/(?P<group>v\d+)`}} {
		r := answers[trainReport](t, slices.Concat([]string{"train", "--out", fmt.Sprint("run", i), "--set=train.eval_every_steps=0"}, data, tinyBackbone)...)
		require.Contains(t, r.Tested.Grouped[0], "96 images in 32 groups")
		require.Less(t, r.Test.Recall[0].Value, 0.6)
	}
}

func TestFromKeepsTheSplitOfARefittedRunHoweverItIsNamed(t *testing.T) {
	w := newWorkspace(t)
	t.Chdir(w.dir)
	tiled(t, "photos/c%02d/%d.png", 0, 20, 0, 6)
	w.data = filepath.Join(w.dir, "photos")
	first := w.train(t, "--out", "first", "--protocol", "new", "--workers", "1")
	require.NotNil(t, first.Refit)
	require.NoError(t, os.Symlink("first/refit/best", "link"))
	t.Chdir("first")
	for _, from := range []string{".", "../first/", "best", "refit", "refit/checkpoints", "../link"} {
		var said strings.Builder
		q := job.Request{File: w.recipe, Data: w.data, From: from, Set: []string{"seed=9"}, Datasets: new(split.Opener), Events: logPrinter(&said).Send}
		j, err := job.Prepare(t.Context(), q)
		require.NoError(t, err)
		require.True(t, j.Split.Inherited, from)
		require.Equal(t, "new", j.Split.Protocol, from)
		require.NotRegexp(t, "Starting from [^:]*refit|was trained on", said.String())
	}
}
