package split

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/numeric/random"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/recipe"
)

// changesSince compares a dataset with the run in a folder.
func changesSince(t *testing.T, out, data string) Changes {
	t.Helper()
	earlier, err := ReadInventory(t.Context(), out)
	require.NoError(t, err)
	var datasets Opener
	defer datasets.Close()
	changes, err := datasets.Compare(t.Context(), earlier, data, recipe.Default(), Contents)
	require.NoError(t, err)
	return changes
}

// begin stores the split of a dataset as a run does up to its first checkpoint, and returns the run's folder.
func begin(t *testing.T, data string) string {
	out := t.TempDir()
	set, plan := open(t, Source{Data: data}, recipe.Default())
	sums, err := Hash(t.Context(), set)
	require.NoError(t, err)
	plan.NoteSums(set, sums)
	require.NoError(t, Store(out, plan))
	return out
}

// Random changes to datasets with and without given splits are each counted as what they are.
func TestEveryChangeIsCountedAsWhatItIs(t *testing.T) {
	for seed := range uint64(12) {
		data := t.TempDir()
		dir := data
		if seed%2 == 1 {
			dir = filepath.Join(data, "train")
			photos(t, filepath.Join(data, "test"), 3, "x", "y")
		}
		photos(t, dir, 8, "a", "b", "c", "d", "e")
		out := begin(t, data)
		require.True(t, changesSince(t, out, data).None())

		files, err := filepath.Glob(filepath.Join(dir, "[a-d]", "*"))
		require.NoError(t, err)
		var want [5]int
		for i, draw := range random.Of(seed, random.HoldOut).Perm(len(files))[:seed+1] {
			file, kind := files[i*2], draw%len(want)
			want[kind]++
			require.NoError(t, []func() error{
				func() error { return os.WriteFile(file+".new.jpg", []byte("new"+file), 0o644) },
				func() error { return os.Remove(file) },
				func() error { return os.Rename(file, filepath.Join(dir, "e", filepath.Base(file))) },
				func() error { return os.WriteFile(file, []byte("other"+file), 0o644) },
				func() error { return os.Rename(file, file+".renamed.jpg") },
			}[kind]())
		}
		c := changesSince(t, out, data)
		require.Equal(t, want, [5]int{c.Added.Images, c.Removed.Images, c.Relabelled.Images, c.Replaced.Images, c.Renamed.Images}, "seed %d", seed)
		require.False(t, c.None())
	}
}

func TestMovedAndPackedImagesAreTheSameData(t *testing.T) {
	synth := t.TempDir()
	require.NoError(t, dataset.Synth(t.Context(), synth, dataset.SynthConfig{Classes: 8, Images: 6, Side: 16, Seed: 1}))
	files, err := filepath.Glob(filepath.Join(synth, "*", "*.JPG"))
	require.NoError(t, err)
	table := func(given bool, groupSize int) string {
		text := "path,label,group,split\n"
		for i, file := range files {
			part := ""
			if given {
				part = []string{"train", "train", "val", "test"}[i/12%4]
			}
			name, err := filepath.Rel(synth, file)
			require.NoError(t, err)
			text += fmt.Sprintf("%s,c%d,g%d,%s\n", name, i/6, i/groupSize, part)
		}
		if !given {
			text = strings.NewReplacer(",split\n", "\n", ",\n", "\n").Replace(text)
		}
		path := filepath.Join(synth, fmt.Sprint(given, groupSize, ".csv"))
		require.NoError(t, os.WriteFile(path, []byte(text), 0o644))
		return path
	}
	for _, data := range []string{synth, table(true, 2), table(false, 2)} {
		out, moved, pack := begin(t, data), t.TempDir(), filepath.Join(t.TempDir(), "pack")
		require.NoError(t, os.CopyFS(moved, os.DirFS(synth)))
		require.Equal(t, Changes{}, changesSince(t, out, strings.Replace(data, synth, moved, 1)), data)
		set, err := new(Opener).Whole(t.Context(), data, recipe.Default())
		require.NoError(t, err)
		require.NoError(t, dataset.Pack(t.Context(), pack, set, dataset.PackOptions{}))
		require.Equal(t, Changes{}, changesSince(t, out, pack), data)
	}
	require.Contains(t, changesSince(t, begin(t, table(false, 2)), table(false, 3)).String(), "groups")
}

func TestRunsOfEarlierReleasesSayWhatCannotBeChecked(t *testing.T) {
	data, out := t.TempDir(), t.TempDir()
	photos(t, filepath.Join(data, "train"), 3, "a", "b")
	photos(t, filepath.Join(data, "test"), 3, "x", "y")
	none, err := ReadInventory(t.Context(), out)
	require.NoError(t, err)
	require.Contains(t, none.Unchecked(), "has not recorded its images")

	set, _ := open(t, Source{Data: data}, recipe.Default())
	require.NoError(t, rundir.WriteSplit(out, fmt.Appendf(nil, `{"format":1,"digest":%q,"first_half":6}`, set.Digest())))
	unlisted, err := ReadInventory(t.Context(), out)
	require.NoError(t, err)
	require.Contains(t, unlisted.Unchecked(), "not their contents")
	require.True(t, changesSince(t, out, data).None())
	complete, err := ReadInventory(t.Context(), begin(t, data))
	require.NoError(t, err)
	require.Empty(t, complete.Unchecked())

	photos(t, filepath.Join(data, "train"), 4, "a")
	require.Equal(t, "its images, their order or their labels differ", changesSince(t, out, data).String())
	grown, err := ReadInventory(t.Context(), begin(t, data))
	require.NoError(t, err)
	require.Equal(t, []int{0, 1, 1, 3, 0}, Distinguish([]*Inventory{none, unlisted, complete, grown, none}))
}
