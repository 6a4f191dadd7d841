package job

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/eval/split"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/storage/bucket"
)

// A worker whose images are in a store that is away may try again; one with other unreadable images need not.
func TestAStoreMayComeBack(t *testing.T) {
	p := newPreparation(Request{Purpose: Work})
	require.Equal(t, cli.ExitFailure, cli.ExitCode(p.markUserError(fmt.Errorf("images: %w", bucket.ErrAway))))
	require.Equal(t, cli.ExitUsage, cli.ExitCode(p.markUserError(fs.ErrNotExist)))
}

// photos writes files, which need not be images, for some classes.
func photos(t *testing.T, classes string) {
	for _, class := range classes {
		require.NoError(t, os.MkdirAll(fmt.Sprintf("photos/%c", class), 0o755))
		for i := range 8 {
			require.NoError(t, os.WriteFile(fmt.Sprintf("photos/%c/x%dx.jpg", class, i), fmt.Append(nil, class, i), 0o644))
		}
	}
}

// request is for a recipe and ten classes in a new working directory.
func request(t *testing.T, set ...string) Request {
	t.Chdir(t.TempDir())
	photos(t, "bcdefghijk")
	require.NoError(t, os.WriteFile("r.yaml", []byte("model: {arch: conv4, norm: group}\nmix: {level: embed}\ndata: {size: 16}"), 0o644))
	return Request{File: "r.yaml", Set: set, Data: "photos", Out: "run", Datasets: new(split.Opener)}
}

func prepared(t *testing.T, q Request) *Job {
	q.Datasets = new(split.Opener)
	j, err := Prepare(t.Context(), q)
	require.NoError(t, err)
	return j
}

func TestATwinAndItsRunKeepOneSplitWhenImagesAreAdded(t *testing.T) {
	q := request(t, "compare=without_mixing")
	first := prepared(t, q)
	_, err := Execute(t.Context(), first, func(_ context.Context, r Run) (*scoring.Result, error) {
		return nil, errors.Join(cli.ErrInterrupted, rundir.WriteRecipe("run", first.Recipe), os.WriteFile(rundir.JournalFile(r.Out), nil, 0o644))
	})
	require.ErrorIs(t, err, cli.ErrInterrupted)

	photos(t, "a")
	q.Resume = true
	var splits []string
	_, err = Execute(t.Context(), prepared(t, q), func(_ context.Context, r Run) (*scoring.Result, error) {
		text, err := os.ReadFile(filepath.Join(r.Out, "split.json"))
		splits = append(splits, string(text))
		return new(scoring.Result), err
	})
	require.NoError(t, err)
	require.Len(t, splits, 2)
	require.Equal(t, splits[0], splits[1])
}

func TestEveryPurposeGetsTheSameJobWithDuplicateImages(t *testing.T) {
	q := request(t)
	for i := range 8 * 4 { // a class of one group is never held out, which changes the batch
		require.NoError(t, os.WriteFile(fmt.Sprintf("photos/%c/x%dx.jpg", 'b'+i/8, i%8), []byte{byte(i / 8)}, 0o644))
	}
	want := prepared(t, q)
	require.NotEmpty(t, want.Split.Grouped)
	for _, q.Purpose = range []Purpose{DryRun, Submit, Work} {
		got := prepared(t, q)
		require.Equal(t, want.Recipe.Hash(), got.Recipe.Hash())
		require.Equal(t, want.Split.Roles(), got.Split.Roles())
	}
	require.NoDirExists(t, "run")
}

func TestPrepareOpensTheDatasetOnceAndObeysItsContext(t *testing.T) {
	q := request(t, "model.pretrained=''", "model.arch=conv4")
	q.File, q.Data = "photos", ""
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, err := Resolve(ctx, q)
	require.ErrorIs(t, err, context.Canceled, "before the folder is listed")
	_, err = Resolve(t.Context(), q)
	require.NoError(t, err)

	photos(t, "a")
	j, err := Prepare(t.Context(), q)
	require.NoError(t, err)
	require.Len(t, j.Split.Pool.Classes, 10, "the folder was not listed again")
}

// Law 3: one resolved recipe is one run, by every route.
func TestEveryRouteResolvesToTheSameHash(t *testing.T) {
	q := request(t, "batch.classes=4", "optimizer.lr=0.003", "loss.params.margin=0.4", "data.fit=auto")
	want := prepared(t, q).Recipe
	require.NoError(t, os.WriteFile("child.yaml", []byte("extends: r.yaml\nbatch: {classes: 4}\noptimizer: {lr: 0.003}\nloss: {params: {margin: 0.4}}\ndata: {fit: auto}"), 0o644))
	require.NoError(t, os.WriteFile("resolved.yaml", want.Canonical(), 0o644))
	for file, set := range map[string][]string{"r.yaml": q.Set, "child.yaml": nil, "resolved.yaml": nil} {
		route := q
		route.File, route.Set = file, set
		for _, route.Purpose = range []Purpose{Train, DryRun, Submit, Work} {
			require.Equal(t, want.Hash(), prepared(t, route).Recipe.Hash(), "%s for purpose %d", file, route.Purpose)
		}
		_, err := Agree(t.Context(), route, want)
		require.NoError(t, err, "%s as a task of a launcher", file)
	}
}
