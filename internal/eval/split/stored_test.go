package split

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/results/splitfile"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/recipe"
)

// photos writes files, which need not be images, for some classes.
func photos(t testing.TB, dir string, images int, classes ...string) {
	for _, class := range classes {
		require.NoError(t, os.MkdirAll(filepath.Join(dir, class), 0o755))
		for i := range images {
			require.NoError(t, os.WriteFile(filepath.Join(dir, class, fmt.Sprint(class, "x", i, "x.jpg")), fmt.Append(nil, class, i), 0o644))
		}
	}
}

func open(t testing.TB, from Source, r *recipe.Recipe) (*dataset.Set, *Plan) {
	set, plan, err := new(Opener).Open(t.Context(), from, r)
	require.NoError(t, err)
	return set, plan
}

func TestTheStoredSplitOutlastsAddedImages(t *testing.T) {
	dir, out, r := t.TempDir(), t.TempDir(), recipe.Default()
	photos(t, dir, 8, strings.Split("bcdefghijk", "")...)
	set, plan := open(t, Source{Data: dir}, r)
	require.NoError(t, Store(out, plan))

	photos(t, dir, 9, "a", "c")
	again, stored := open(t, Source{Data: dir, Stored: out}, r)
	require.Equal(t, set.Digest(), again.Digest())
	require.Equal(t, plan.Split(plan.Test).Images, stored.Split(stored.Test).Images)
	require.Equal(t, plan.Sums, stored.Sums)

	require.NoError(t, os.Rename(filepath.Join(dir, "b", "bx0x.jpg"), filepath.Join(dir, "c", "bx0x.jpg")))
	_, _, err := new(Opener).Open(t.Context(), Source{Data: dir, Stored: out}, r)
	require.ErrorContains(t, err, "1 image was relabelled (c/bx0x.jpg)")
}

func TestANewRunRefusesALargerCopy(t *testing.T) {
	dir, other, out, r := t.TempDir(), t.TempDir(), t.TempDir(), recipe.Default()
	photos(t, dir, 8, "b", "c", "d", "e")
	_, plan := open(t, Source{Data: dir}, r)
	require.NoError(t, Store(out, plan))
	photos(t, dir, 8, "a")
	photos(t, other, 8, "a", "b", "c", "d", "e")

	isNew := true
	from := Source{Data: dir, Stored: out, IsNew: func() bool { return isNew }}
	open(t, from, r) // the same folder may grow
	from.Data = other
	_, _, err := new(Opener).Open(t.Context(), from, r)
	require.Regexp(t, "copies of .* differ: .* has 40 images, .* has 32", err)
	isNew = false
	open(t, from, r) // a run with a checkpoint may move
}

func TestAnInterruptIsNotTakenForAnotherCopy(t *testing.T) {
	dir, out, r := t.TempDir(), t.TempDir(), recipe.Default()
	photos(t, dir, 8, "b", "c", "d", "e")
	_, plan := open(t, Source{Data: dir}, r)
	require.NoError(t, Store(out, plan))
	stored, err := splitfile.Read(t.Context(), out)
	require.NoError(t, err)

	const added = 8
	from := Source{Data: dir, Stored: out, IsNew: func() bool { return true }}
	require.NoError(t, refuseOtherCopy(t.Context(), stored, plan.set, added, from, r))
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	require.ErrorIs(t, refuseOtherCopy(ctx, stored, plan.set, added, from, r), context.Canceled)
}

func TestARecordCarriesTheSplitToMoreImagesAndAnotherSeed(t *testing.T) {
	dir, r := t.TempDir(), recipe.Default()
	classes := strings.Split("bcdefghijk", "")
	photos(t, dir, 8, classes...)
	_, plan := open(t, Source{Data: dir}, r)
	m, files := checkpoint.Manifest{Extra: map[string]string{}}, map[string][]checkpoint.Tensor{}
	NewRecord(r, plan, nil, pick(plan.Sums, plan.Validation[0].Train)).Write(&m, files)
	record := RecordOf(m, files[RecordFile])

	photos(t, dir, 10, append(classes, "a")...)
	r.Seed = 2
	_, drawn := open(t, Source{Data: dir}, r)
	require.NotEmpty(t, Leaks(record.Seen, drawn))
	inherited, err := record.Apply(drawn, r)
	require.NoError(t, err)
	require.True(t, inherited.Inherited)
	require.Empty(t, Leaks(record.Seen, inherited))
	require.Equal(t, plan.Test.Known, inherited.Test.Known)
	require.Len(t, inherited.Test.Queries, len(plan.Test.Queries)+4, "with the new images of the two held-out classes")
}

func TestRelabelledImagesKeepTheirSplit(t *testing.T) {
	dir, r := t.TempDir(), recipe.Default()
	photos(t, dir, 8, strings.Split("bcdefghijk", "")...)
	_, plan := open(t, Source{Data: dir}, r)
	record := NewRecord(r, plan, nil, nil)
	for class := range strings.SplitSeq("bcdefgh", "") {
		require.NoError(t, os.Rename(filepath.Join(dir, class), filepath.Join(dir, "z"+class)))
	}
	known := splitfile.Identify(plan.Pool, plan.Test.Queries[0]) // it moves to a new class, whose other images must still train
	photos(t, dir, 4, "new")
	files, err := filepath.Glob(filepath.Join(dir, "*", filepath.Base(known.Path)))
	require.NoError(t, err)
	require.NoError(t, os.Rename(files[0], filepath.Join(dir, "new", "moved.jpg")))

	_, inherited := open(t, Source{Data: dir, Parent: func() (*Record, error) { return record, nil }}, r)
	require.True(t, inherited.Inherited)
	require.Equal(t, SeenIn(plan.Sums, plan.Test.Queries), SeenIn(inherited.Sums, inherited.Test.Queries))
	require.Regexp(t, `4 images were added .* 5[67] images were relabelled .* of the test images`, inherited.ChangesSinceParent())
}

func FuzzStoredSplit(f *testing.F) {
	dir, out, r := f.TempDir(), f.TempDir(), recipe.Default()
	photos(f, dir, 3, "a", "b", "c", "d")
	_, plan := open(f, Source{Data: dir}, r)
	require.NoError(f, Store(out, plan))
	text, err := os.ReadFile(filepath.Join(out, "split.json"))
	require.NoError(f, err)
	f.Add(text)
	f.Add(bytes.ReplaceAll(text, []byte(`"train"`), []byte(`"test"`)))
	f.Add(bytes.ReplaceAll(text, []byte(`"group":1`), []byte(`"group":99`)))
	f.Add(bytes.ReplaceAll(text, []byte(`"train":[`), []byte(`"train":[1,9,`)))
	f.Add(bytes.ReplaceAll(text, []byte(`"reading"`), []byte(`"other"`)))
	f.Fuzz(func(t *testing.T, text []byte) {
		out := t.TempDir()
		require.NoError(t, rundir.WriteSplit(out, text))
		if stored, err := ReadInventory(t.Context(), out); err == nil {
			require.True(t, stored.Diff(stored).None())
		}
		if _, plan, err := new(Opener).Open(t.Context(), Source{Data: dir, Stored: out}, r); err == nil {
			for _, q := range plan.Test.Queries {
				require.NotContains(t, plan.Test.Train, q)
			}
		}
	})
}
