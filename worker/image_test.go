package worker

import (
	"context"
	"errors"
	"fmt"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/engine/gorgonia"
)

// ownImages makes a data set that a test may damage.
func ownImages(t *testing.T) *dataset.Set {
	t.Helper()
	dir := t.TempDir() + "/set"
	require.NoError(t, dataset.Synth(t.Context(), dir, dataset.SynthConfig{Classes: 8, Images: 3, Side: 16, Seed: 1}))
	set, err := dataset.Open(dir, "sop")
	require.NoError(t, err)
	return set
}

// An image that no worker can load ends the run for all workers at once, including workers that would wait for more to join. The
// error names the file.
func TestABrokenImageEndsTheRun(t *testing.T) {
	t.Parallel()
	r := parse(t, "train.steps=8")
	set := ownImages(t)
	for part, split := range map[string]*dataset.Split{"training": set.Train, "evaluation": set.Test} {
		file := split.File(4)
		data, err := os.ReadFile(file)
		require.NoError(t, err)
		for name, damage := range map[string]func() error{
			"broken":  func() error { return os.WriteFile(file, data[:len(data)/2], 0o644) },
			"missing": func() error { return os.Remove(file) },
		} {
			for _, workers := range []int{1, 2} {
				t.Run(fmt.Sprint(part, " ", name, " ", workers), func(t *testing.T) {
					require.NoError(t, damage())
					defer func() { require.NoError(t, os.WriteFile(file, data, 0o644)) }()
					c, out := newCluster(t, 1, patient), t.TempDir()
					c.create("run", r, workers)
					var all []<-chan outcome
					for i := range workers {
						cfg := c.config("run", fmt.Sprintf("w%d", i), r, out)
						cfg.Data, cfg.patience = set, patience{otherReader: time.Millisecond}
						all = append(all, start(context.Background(), cfg))
					}
					for _, done := range all {
						require.ErrorContains(t, (<-done).err, file)
					}
					s, err := c.client.Status(context.Background())
					require.NoError(t, err)
					require.Equal(t, api.Failed, s.Runs[0].Phase)
					require.Contains(t, s.Runs[0].Reason, file)
				})
			}
		}
	}
}

// With data.broken: replace, broken training images give way to others: to the same ones whatever the
// workers, and counted. Broken test images are left out of the scores.
func TestBrokenImagesAreReplaced(t *testing.T) {
	t.Parallel()
	r, set := parse(t, "train.steps=6", "data.broken=replace", "eval.geometry=yes"), ownImages(t)
	for _, i := range []int{1, 4, 5, 20} {
		require.NoError(t, os.WriteFile(set.Train.File(i), []byte("no image"), 0o644))
	}
	for _, i := range []int{0, 1, 9} {
		require.NoError(t, os.WriteFile(set.Test.File(i), []byte("no image"), 0o644))
	}
	want, wantResult := written(t, trainSet(t, set, gorgonia.New(), 1, r, 1))
	require.Positive(t, wantResult.Replaced)
	require.NotContains(t, fmt.Sprint(wantResult), "NaN")
	for _, w := range []int{2, 3} {
		got, gotResult := written(t, trainSet(t, set, gorgonia.New(), 1, r, w))
		requireSameRun(t, want, got, wantResult, gotResult)
		require.Equal(t, wantResult.Replaced, gotResult.Replaced)
	}
}

// A disk that fails for a moment is asked again; a broken image is not.
func TestReadingIsTriedAgain(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		err      error
		failures int
		tries    int
	}{
		{nil, 0, 1},
		{&dataset.FileError{File: "a", Err: errors.New("input/output error")}, 2, 3},
		{&dataset.FileError{File: "a", Err: errors.New("input/output error")}, 100, 4},
		{&dataset.FileError{File: "a", Err: os.ErrNotExist}, 100, 1},
		{&dataset.FileError{File: "a", Broken: true, Err: errors.New("unexpected EOF")}, 100, 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			begin, tries := time.Now(), 0
			err := dataset.Persistently(t.Context(), func() error {
				if tries++; tries <= c.failures {
					return c.err
				}
				return nil
			})
			require.Equal(t, c.tries, tries)
			require.Equal(t, c.failures >= tries, err != nil)
			require.Equal(t, tries > 1, time.Since(begin) > 0)
		})
	}
}
