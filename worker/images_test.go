package worker

import (
	"context"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/engine/gorgonia"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/train/method"
	"github.com/metrixml/metrix/recipe"
	"github.com/metrixml/metrix/run"
)

// copyImages copies a data set to another folder, as another host would have it.
func copyImages(t *testing.T, set *dataset.Set) *dataset.Set {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "copy")
	require.NoError(t, os.CopyFS(dir, os.DirFS(set.Root)))
	set, err := dataset.Open(dir, "sop")
	require.NoError(t, err)
	return set
}

// exchange gives two images of a set each other's name.
func exchange(t *testing.T, a, b string) {
	t.Helper()
	for _, names := range [][2]string{{a, a + ".aside"}, {b, a}, {a + ".aside", b}} {
		require.NoError(t, os.Rename(names[0], names[1]))
	}
}

// trainCopies runs a recipe with a worker for each set. It returns the output folder and how each worker ended.
func trainCopies(t *testing.T, r *recipe.Recipe, sets ...*dataset.Set) (out string, ends []error) {
	t.Helper()
	c, out := newCluster(t, 1, patient), t.TempDir()
	c.create("run", r, len(sets))
	var all []<-chan outcome
	for i, set := range sets {
		cfg := c.config("run", string(rune('a'+i)), r, out)
		cfg.Data, cfg.Host = set, "host-"+cfg.Name
		all = append(all, start(context.Background(), cfg))
		waitFor(t, c, func(s api.RunStatus) bool { return s.Phase != api.Waiting || len(s.Members) == i+1 }) // so that the first has rank 0
	}
	for _, done := range all {
		ends = append(ends, (<-done).err)
	}
	return out, ends
}

// Workers with copies of the images train together. A worker with another image under the same name is told which, and the other
// workers produce the result.
func TestOtherPicturesUnderTheSameNames(t *testing.T) {
	t.Parallel()
	set, r := ownImages(t), parse(t, "train.steps=8")
	want, wantResult := written(t, trainSet(t, set, gorgonia.New(), 1, r, 1))
	same, other := copyImages(t, set), copyImages(t, set)
	exchange(t, other.Train.File(3), other.Train.File(20))

	out, ends := trainCopies(t, r, set, other, same)
	got, gotResult := written(t, out)
	requireSameRun(t, want, got, wantResult, gotResult)
	require.NoError(t, ends[0])
	require.NoError(t, ends[2])
	require.Equal(t, 2, gotResult.World, "the copy takes part")
	require.ErrorIs(t, ends[1], api.ErrUnfit)
	require.ErrorContains(t, ends[1], "worker b on host host-b cannot take part: its "+other.Train.File(3)+" is not the run's image, nor are 1 more")
}

// An image that is damaged on one host is replaced on none: that host is left out until the image is whole again, also if it came first.
func TestAnImageDamagedOnOneHost(t *testing.T) {
	t.Parallel()
	set, r := ownImages(t), parse(t, "train.steps=8", "data.broken=replace")
	want, wantResult := written(t, trainSet(t, set, gorgonia.New(), 1, r, 1))
	for name, damage := range map[string]func(file string) error{
		"damaged": func(file string) error { return os.WriteFile(file, []byte("no image"), 0o644) },
		"missing": os.Remove,
	} {
		t.Run(name, func(t *testing.T) {
			damaged := copyImages(t, set)
			require.NoError(t, damage(damaged.Train.File(3)))
			out, ends := trainCopies(t, r, damaged, set)
			require.Equal(t, []error{nil, nil}, ends, "it waits for the end")
			got, gotResult := written(t, out)
			requireSameRun(t, want, got, wantResult, gotResult)
			require.Zero(t, gotResult.Replaced)
		})
	}
}

// A run is continued with the images with which it began. One that no step has used may be another: it was broken, say, and has been mended.
func TestContinuingWithOtherPictures(t *testing.T) {
	t.Parallel()
	set := ownImages(t)
	r := parse(t, "train.steps=8", "batch.classes=4", "batch.images=2")
	batches, err := r.NewSampler(set.Train)
	require.NoError(t, err)
	for _, wanted := range []bool{false, true} {
		c, out, stop := newCluster(t, 1, patient), t.TempDir(), make(chan struct{})
		c.create("run", r, 1)
		first, second := c.config("run", "a", r, out), c.config("run", "b", r, out)
		first.Data, second.Data = set, copyImages(t, set)
		used := make([]bool, len(set.Train.Images))
		first.Stop, first.OnStep = stop, func(done run.Step, _ scoring.Loss) { // it may do another step before it stops
			for _, it := range batches.Batch(done - 1) {
				used[it.Image] = true
			}
			if done == 2 {
				close(stop)
			}
		}
		require.ErrorIs(t, (<-start(context.Background(), first)).err, ErrStopped)

		file := second.Data.Train.File(slices.Index(used, wanted))
		picture, err := os.ReadFile(second.Data.Test.File(0))
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(file, picture, 0o644))
		err = (<-start(context.Background(), second)).err
		if wanted {
			require.ErrorIs(t, err, api.ErrUnfit)
			require.ErrorContains(t, err, file)
		} else {
			require.NoError(t, err)
		}
	}
}

// An image that cannot be read counts as missing, not as a different image. An image that could not be read before is not
// different either.
func TestAMissingImageIsNoOtherPicture(t *testing.T) {
	t.Parallel()
	cfg := &Config{Data: copyImages(t, ownImages(t)), Recipe: parse(t)}
	require.NoError(t, cfg.openImages(t.Context()))
	im, s, file := cfg.images, state{cfg: cfg, method: usesAllImages{}}, cfg.Data.Test.File(0)
	defer im.close()
	begun, err := im.awaitHashes(t.Context())
	require.NoError(t, err)

	require.NoError(t, os.Rename(file, file+".away"))
	require.NoError(t, im.resetHashing(t.Context(), false))
	im.stored = checkpointImages{hashes: begun, step: 1}
	require.ErrorIs(t, s.checkImages(t.Context()), fs.ErrNotExist)

	im.stored.hashes, err = im.awaitHashes(t.Context())
	require.NoError(t, err)
	require.NoError(t, os.Rename(file+".away", file))
	require.NoError(t, im.resetHashing(t.Context(), false))
	require.NoError(t, s.checkImages(t.Context()))
}

// A worker whose images are gone leaves, the others go on, and it joins again when they are back.
func TestImagesThatComeBack(t *testing.T) {
	t.Parallel()
	set, r := images(t), parse(t, "train.eval_every_steps=5")
	want, wantResult := written(t, trainSet(t, set, gorgonia.New(), 1, r, 1))
	c, out := newCluster(t, 1, patient), t.TempDir()
	c.create("run", r, 2)
	first, second := c.config("run", "w0", r, out), c.config("run", "w1", r, out)
	first.Data, second.Data, second.Host = set, copyImages(t, set), "host-b"
	root, back := second.Data.Root, make(chan struct{})
	first.OnStep = at(15, func() { <-back })
	second.OnStep = at(3, func() { assert.NoError(t, os.Rename(root, root+".away")) })
	a, b := start(context.Background(), first), start(context.Background(), second)
	waitFor(t, c, func(s api.RunStatus) bool {
		return strings.Contains(s.Reason, "w1 left: it cannot read its images on host host-b: evaluation: dataset: read")
	})
	require.NoError(t, os.Rename(root+".away", root))
	waitFor(t, c, func(s api.RunStatus) bool { return len(s.Members) == 2 })
	close(back)
	require.NoError(t, (<-a).err)
	require.NoError(t, (<-b).err)
	got, gotResult := written(t, out)
	requireSameRun(t, want, got, wantResult, gotResult)
}

// A rank 0 that has left for want of images, and is asked to stop then, does not take the log from those who have gone on.
func TestWhoHasLeftWritesNothing(t *testing.T) {
	t.Parallel()
	set, r := images(t), parse(t, "train.eval_every_steps=5")
	c, out := newCluster(t, 1, patient), t.TempDir()
	c.create("run", r, 2)
	first, second := c.config("run", "w0", r, out), c.config("run", "w1", r, out)
	stop, stopped := make(chan struct{}), make(chan struct{})
	first.Data, first.Host, first.Stop, second.Data = copyImages(t, set), "host-a", stop, set
	root := first.Data.Root
	first.OnStep = at(3, func() { assert.NoError(t, os.Rename(root, root+".away")) })
	second.OnStep = at(8, func() { <-stopped })
	a := start(context.Background(), first)
	waitFor(t, c, func(s api.RunStatus) bool { return len(s.Members) == 1 }) // so that it has rank 0
	b := start(context.Background(), second)
	waitFor(t, c, func(s api.RunStatus) bool { return len(s.Members) == 1 && s.Step >= 7 })
	close(stop)
	require.ErrorIs(t, (<-a).err, ErrStopped)
	close(stopped)
	end := <-b
	require.NoError(t, end.err)
	require.Equal(t, 2, end.result.Generations, "with both, and with one")
}

// Images that are overwritten during a run are not trained on: it fails and names one, or continues once they are restored.
func TestOverwrittenImages(t *testing.T) {
	t.Parallel()
	r := parse(t, "train.eval_every_steps=5")
	for _, restored := range []bool{false, true} {
		c, out, set := newCluster(t, 1, patient), t.TempDir(), copyImages(t, images(t))
		c.create("run", r, 2)
		a, b := set.Test.File(0), set.Test.File(len(set.Test.Images)-1) // the training images stay decoded in memory
		var workers []<-chan outcome
		for _, name := range []string{"w0", "w1"} {
			cfg := c.config("run", name, r, out)
			cfg.Data, cfg.patience = set, patience{otherReader: time.Millisecond}
			if restored {
				cfg.patience.otherReader = time.Hour
			}
			if name == "w0" {
				cfg.OnStep = at(2, func() { exchange(t, a, b) })
			}
			workers = append(workers, start(t.Context(), cfg))
		}
		if restored {
			waitFor(t, c, func(s api.RunStatus) bool { return len(s.Members) == 0 && strings.Contains(s.Reason, "has changed") })
			exchange(t, a, b)
			requireUndisturbed(t, r, out, workers...)
			continue
		}
		for _, done := range workers {
			require.ErrorContains(t, (<-done).err, "has changed since training began")
		}
	}
}

// usesAllImages is a method whose first step reads every image, as a head search does.
type usesAllImages struct{ method.Method }

func (usesAllImages) Used(images []int, _ run.Step) []int { return images }
