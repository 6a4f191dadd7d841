package split

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/numeric/random"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/results/splitfile"
	"github.com/metrixml/metrix/recipe"
)

// searches makes a recipe search its head.
const searches = "model={head: residual, features: cached, search: auto}"

// edit changes the split.json in a folder.
func edit(t *testing.T, out string, change func(f *splitfile.File)) {
	f, err := splitfile.Read(t.Context(), out)
	require.NoError(t, err)
	change(f)
	text, err := f.Encode()
	require.NoError(t, err)
	require.NoError(t, rundir.WriteSplit(out, text))
}

// asOf070 leaves of a file what 0.7.0 has stored.
func asOf070(f *splitfile.File) {
	f.Reading, f.Folds = nil, nil
	f.DrawnBy = "version=12 " + strings.Join(strings.Fields(f.DrawnBy)[:3], " ")
	for i, im := range f.Images {
		f.Images[i] = splitfile.Image{Identity: im.Identity, Role: im.Role, Group: im.Group, Sum: im.Sum}
	}
}

// writeTable lists the photos of a folder. cells gives the rest of the line of image i of class c.
func writeTable(t *testing.T, file, header string, images int, classes []string, cells func(c, i int) string) {
	text := "path," + header + "\n"
	for c, class := range classes {
		for i := range images {
			text += fmt.Sprintf("%s/%[1]sx%dx.jpg,%s\n", class, i, cells(c, i))
		}
	}
	require.NoError(t, os.WriteFile(file, []byte(text), 0o666))
}

func requireSamePlan(t *testing.T, want, got *Plan, about ...any) {
	t.Helper()
	a, err := Encode(want)
	require.NoError(t, err)
	b, err := Encode(got)
	require.NoError(t, err)
	require.Equal(t, string(a), string(b), about...)
	require.Equal(t, want.Pool.Images, got.Pool.Images, about...)
}

func TestEveryKindOfPlanIsLoadedAndMigratedAsItWasDrawn(t *testing.T) {
	dir, classes := t.TempDir(), strings.Split("abcdefghijklmnop", "")
	photos(t, dir, 8, classes...)
	splits := []func(c, i int) string{
		func(c, i int) string { return "" },
		func(c, i int) string { return []string{"train", "train", "train", "test"}[c/4] },
		func(c, i int) string { return []string{"train", "train", "val", "test"}[c/4] },
		func(c, i int) string { return []string{"train", "train", "val", "test"}[i/2] },
		func(c, i int) string { return []string{"train", "train", "query", "gallery"}[c/8*2+i%2] },
	}
	choices := [][]string{
		{"data.protocol=auto", "data.protocol=auto", "data.protocol=known", "data.protocol=new", "data.protocol=halves", "data.protocol=all", "data.protocol=train"},
		{"data.validation=0", "data.validation=0.3"},
		{"model.search=none", searches},
	}
	opened := 0
	for seed := range uint64(120) {
		d := random.Of(seed, random.Test)
		part, grouped := splits[d.IntN(len(splits))], d.IntN(3)
		table := filepath.Join(dir, "rows.csv")
		writeTable(t, table, "label,split,group", 8, classes, func(c, i int) string {
			return classes[c] + "," + part(c, i) + "," + []string{"", fmt.Sprint(c, "-", i/2), fmt.Sprint(c)}[grouped]
		})
		pick := func(k int) string { return choices[k][d.IntN(len(choices[k]))] }
		r, err := recipe.Parse("r", []byte("name: r"), []string{pick(0), pick(1), pick(2), fmt.Sprint("seed=", seed)})
		require.NoError(t, err)
		r.Eval.HeldOut, r.Eval.Gallery, r.Model.SearchImages = 12*d.IntN(2), 20*d.IntN(2), 40*d.IntN(2)
		set, drawn, err := new(Opener).Open(t.Context(), Source{Data: table}, r)
		if err != nil {
			continue
		}
		opened++
		out := t.TempDir()
		require.NoError(t, Store(out, drawn))
		for _, stored := range []bool{true, false} {
			again, plan := open(t, Source{Data: table, Stored: out}, r)
			require.Equal(t, stored, plan.Stored, seed)
			require.Equal(t, set.Digest(), again.Digest(), seed)
			plan.reading = drawn.reading // The roles do not show whether the protocol has overruled the splits.
			requireSamePlan(t, drawn, plan, "seed %d, stored %t", seed, stored)
			edit(t, out, asOf070)
			drawn.imageSums = nil // A run of 0.7.0 goes on counting identical files.
		}
	}
	require.Greater(t, opened, 60)
}

// The file has the folds of another seed, which no draw of this run gives.
func TestAResumeDrawsNothing(t *testing.T) {
	dir, out := t.TempDir(), t.TempDir()
	photos(t, dir, 8, strings.Split("abcdefghijkl", "")...)
	r, err := recipe.Parse("r", []byte("name: r"), []string{searches})
	require.NoError(t, err)
	r.Eval.HeldOut, r.Eval.Gallery = 20, 40
	_, own := open(t, Source{Data: dir}, r)
	other := *r
	other.Seed++
	_, stored := open(t, Source{Data: dir}, &other)
	require.NotEqual(t, own.Validation, stored.Validation)
	require.NoError(t, Store(out, stored))
	edit(t, out, func(f *splitfile.File) {
		f.DrawnBy = strings.Join(drawnBy(r), " ")
		f.Folds.Stages = []Stage{BaselineStage, SearchStage, TestStage}
	})

	_, resumed := open(t, Source{Data: dir, Stored: out}, r)
	require.Equal(t, stored.Test, resumed.Test)
	require.Equal(t, stored.Validation, resumed.Validation)
	require.Equal(t, stored.OpenSet(), resumed.OpenSet())
	require.True(t, HasStage(RefitStage, r, own))
	require.False(t, HasStage(RefitStage, r, resumed))

	edit(t, out, asOf070)
	_, migrated := open(t, Source{Data: dir, Stored: out}, r)
	require.Equal(t, stored.Roles(), migrated.Roles())
}

func TestARunKeepsItsLayoutWhenATableAppears(t *testing.T) {
	dir, r, classes := t.TempDir(), recipe.Default(), strings.Split("abcdefgh", "")
	photos(t, dir, 8, classes...)
	set, plan := open(t, Source{Data: dir}, r)
	writeTable(t, filepath.Join(dir, "metadata.csv"), "label", 8, classes, func(c, i int) string { return fmt.Sprint(classes[c], i%2) })
	_, anew := open(t, Source{Data: dir}, r)
	require.Len(t, anew.Pool.Classes, 16)

	out := t.TempDir()
	require.NoError(t, Store(out, plan))
	for range 2 {
		var notes []string
		again, resumed := open(t, Source{Data: dir, Stored: out, Note: func(text string) { notes = append(notes, text) }}, r)
		require.Equal(t, set.Digest(), again.Digest())
		require.Equal(t, plan.Roles(), resumed.Roles())
		require.Contains(t, strings.Join(notes, " "), "keeps the images and labels")
		edit(t, out, asOf070)
	}
}

func TestARunKeepsItsReadingWhenATableAddsToItsFolders(t *testing.T) {
	r, classes := recipe.Default(), strings.Split("abcdefgh", "")
	for header, cells := range map[string]func(c, i int) string{
		"label,camera":          func(c, i int) string { return fmt.Sprint(classes[c], ",", i%2) },
		"label,group":           func(c, i int) string { return fmt.Sprint(classes[c], ",", 4*c+i/2) },
		"label,x_1,y_1,x_2,y_2": func(c, i int) string { return classes[c] + ",0,0,4,4" },
	} {
		dir, out := t.TempDir(), t.TempDir()
		photos(t, dir, 8, classes...)
		_, plan := open(t, Source{Data: dir}, r)
		require.NoError(t, Store(out, plan))
		writeTable(t, filepath.Join(dir, "metadata.csv"), header, 8, classes, cells)
		_, anew := open(t, Source{Data: dir}, r)
		require.NotEqual(t, plan.Pool.Images, anew.Pool.Images, header)

		_, resumed := open(t, Source{Data: dir, Stored: out}, r)
		requireSamePlan(t, plan, resumed, header)
		require.True(t, changesSince(t, out, dir).None(), header)
		edit(t, out, asOf070)
		_, resumed = open(t, Source{Data: dir, Stored: out}, r)
		require.Equal(t, plan.Pool.Images, resumed.Pool.Images, header)
	}
}

func TestARunKeepsItsGroupsWhenTheirColumnChanges(t *testing.T) {
	dir, out, r, classes := t.TempDir(), t.TempDir(), recipe.Default(), strings.Split("abcdefgh", "")
	photos(t, dir, 8, classes...)
	table := filepath.Join(dir, "rows.csv")
	write := func(size int) {
		writeTable(t, table, "label,split,group", 8, classes, func(c, i int) string {
			return fmt.Sprint(classes[c], ",", []string{"train", "test"}[c/4], ",", c, "-", i/size)
		})
	}
	write(2)
	_, plan := open(t, Source{Data: table}, r)
	require.NoError(t, Store(out, plan))
	write(4)
	_, resumed := open(t, Source{Data: table, Stored: out}, r)
	requireSamePlan(t, plan, resumed)
	require.True(t, changesSince(t, out, table).Other)
}

// 0.7.0 took the rows that are now left out or refused. An edit of such a table is noticed all the same.
func TestARunOf070KeepsRowsThatANewOneLacks(t *testing.T) {
	classes := strings.Split("abcdefgh", "")
	for name, c := range map[string]struct{ then, now string }{
		"marked rows":    {"%[1]s,no", "%[1]s,%[3]s"},
		"rounded labels": {"x4.0063%[2]dE+12,no", "4.0063%[2]dE+12,no"},
	} {
		for _, given := range []bool{false, true} {
			dir, out, r := t.TempDir(), t.TempDir(), recipe.Default()
			photos(t, dir, 8, classes...)
			table := filepath.Join(dir, "rows.csv")
			write := func(format string) {
				writeTable(t, table, "label,left_out,split", 8, classes, func(c, i int) string {
					part := map[bool][]string{false: {"", ""}, true: {"train", "test"}}[given][c/4]
					return fmt.Sprintf(format, classes[c], c, []string{"yes", "no"}[min(i, 1)]) + "," + part
				})
			}
			write(c.then)
			set, plan := open(t, Source{Data: table}, r)
			require.NoError(t, Store(out, plan))
			edit(t, out, func(f *splitfile.File) {
				asOf070(f)
				for i, im := range f.Images {
					f.Images[i].Label = strings.TrimPrefix(im.Label, "x")
				}
			})
			write(c.now)
			for range 2 { // The second time, the file is complete.
				again, resumed := open(t, Source{Data: table, Stored: out}, r)
				require.Equal(t, set.Digest(), again.Digest(), name)
				require.Equal(t, plan.Roles(), resumed.Roles(), name)
				require.True(t, changesSince(t, out, table).None(), name)
				require.NoError(t, Store(out, resumed))
			}

			text, err := os.ReadFile(table)
			require.NoError(t, err)
			lines := strings.SplitAfter(string(text), "\n")
			relabelled := slices.Clone(lines)
			relabelled[2] = strings.Replace(lines[10], "b/bx", "a/ax", 1)
			for _, edited := range [][]string{slices.Delete(slices.Clone(lines), 2, 3), relabelled} {
				require.NoError(t, os.WriteFile(table, []byte(strings.Join(edited, "")), 0o666))
				_, _, err = new(Opener).Open(t.Context(), Source{Data: table, Stored: out}, r)
				require.Regexp(t, "is not the one with which the run .* 1 image was (removed|relabelled) .a/ax1x.jpg.;", err, name)
			}
		}
	}
}

// The table has the index of the folders, but its splits would train on the test images that the run has drawn.
func TestAMigrationMovesNoTestImageIntoTraining(t *testing.T) {
	dir, out, r, classes := t.TempDir(), t.TempDir(), recipe.Default(), strings.Split("abcdefgh", "")
	photos(t, dir, 8, classes...)
	set, plan := open(t, Source{Data: dir}, r)
	require.NoError(t, Store(out, plan))
	edit(t, out, asOf070)
	table := filepath.Join(dir, "rows.csv")
	writeTable(t, table, "label,split", 8, classes, func(c, i int) string { return classes[c] + "," + []string{"train", "test"}[c/4] })
	again, resumed := open(t, Source{Data: table, Stored: out}, r)
	require.Equal(t, set.Digest(), again.Digest())
	require.Equal(t, plan.Roles(), resumed.Roles())
}

func TestARefitTakesTheImagesOfItsRun(t *testing.T) {
	dir, out, r := t.TempDir(), t.TempDir(), recipe.Default()
	photos(t, dir, 8, strings.Split("bcdefghi", "")...)
	_, plan := open(t, Source{Data: dir}, r)
	require.NoError(t, Store(out, plan))
	photos(t, dir, 8, "a")
	set, refit := open(t, Source{Data: dir, Stored: out}, asking(recipe.ProtocolAll, r.Seed))
	require.Len(t, set.Train.Images, 64)
	require.False(t, refit.Stored, "the refit stores its own folds")
}

func TestALargeGivenSplitNeedsNoListOfImages(t *testing.T) {
	dir, out, r := t.TempDir(), t.TempDir(), recipe.Default()
	photos(t, filepath.Join(dir, "train"), 3, "a", "b")
	photos(t, filepath.Join(dir, "test"), 3, "x", "y")
	_, plan := open(t, Source{Data: dir}, r)
	require.NoError(t, Store(out, plan))
	edit(t, out, func(f *splitfile.File) { f.Images = nil })
	_, resumed := open(t, Source{Data: dir, Stored: out}, r)
	require.True(t, resumed.Stored)
	requireSamePlan(t, plan, resumed)

	photos(t, filepath.Join(dir, "train"), 4, "a")
	_, _, err := new(Opener).Open(t.Context(), Source{Data: dir, Stored: out}, r)
	require.ErrorContains(t, err, "is not the one with which the run")
}

func TestARunOfTheFirstReleasesKeepsItsClassesWithoutAFile(t *testing.T) {
	dir, out := t.TempDir(), t.TempDir()
	photos(t, dir, 4, "a", "b", "unlabelled", "z")
	r := asking(recipe.ProtocolHalves, 1)
	r.Version = 1
	for range 2 { // The second time, there is a file.
		set, plan := open(t, Source{Data: dir, Stored: out}, r)
		require.Equal(t, []string{"a", "b"}, set.Train.Classes)
		require.Equal(t, []string{"unlabelled", "z"}, set.Test.Classes)
		require.NoError(t, Store(out, plan))
	}
}
