package split

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/recipe"
)

func TestARunWithoutValidationScoresNoIdenticalFile(t *testing.T) {
	for _, protocol := range []string{recipe.ProtocolAuto, recipe.ProtocolTrain, recipe.ProtocolHalves} {
		dir, out, r := t.TempDir(), t.TempDir(), asking(protocol, 1)
		photos(t, filepath.Join(dir, "train"), 3, "a", "b")
		photos(t, filepath.Join(dir, "test"), 3, "x", "y")
		_, plan := open(t, Source{Data: dir}, r)
		require.Equal(t, undivided, plan.division, protocol)
		require.NoError(t, os.Link(filepath.Join(dir, "train/a/ax0x.jpg"), filepath.Join(dir, "test/x/trained.jpg")))
		require.NoError(t, os.Link(filepath.Join(dir, "test/y/yx0x.jpg"), filepath.Join(dir, "test/y/again.jpg")))

		for _, unread := range []Source{{Data: dir, Estimated: true}, {Data: dir, ForTraining: true}} {
			set, plan := open(t, unread, r)
			require.Nil(t, plan.Sums, protocol)
			require.Len(t, set.Train.Images, 6, protocol)
		}

		set, plan := open(t, Source{Data: dir}, r)
		require.Equal(t, [3]int{6, 7, 1}, [3]int{len(set.Train.Images), set.Test.Queries(), plan.Test.Copied}, protocol)
		require.NotNil(t, set.Test.Identical, protocol)
		require.NoError(t, Store(out, plan))
		again, _ := open(t, Source{Data: dir, Stored: out}, r)
		require.Equal(t, set.Test.Identical, again.Test.Identical, protocol)
	}
}

func TestAnOwnValidationSplitScoresNoIdenticalFile(t *testing.T) {
	dir := t.TempDir()
	photos(t, filepath.Join(dir, "train"), 3, "a", "b")
	photos(t, filepath.Join(dir, "val"), 3, "m", "n")
	photos(t, filepath.Join(dir, "test"), 3, "x", "y")
	require.NoError(t, os.Link(filepath.Join(dir, "train/a/ax0x.jpg"), filepath.Join(dir, "val/m/trained.jpg")))
	set, plan := open(t, Source{Data: dir}, asking(recipe.ProtocolAuto, 1))
	require.True(t, plan.Folded)
	require.Equal(t, [3]int{6, 6, 1}, [3]int{len(set.Train.Images), set.Test.Queries(), plan.Validation[0].Copied})
}

func TestACopyInAnOwnValidationSplitIsNoMatch(t *testing.T) {
	dir := t.TempDir()
	photos(t, filepath.Join(dir, "train"), 3, "a", "b")
	photos(t, filepath.Join(dir, "val"), 3, "m", "n")
	photos(t, filepath.Join(dir, "test"), 3, "x", "y")
	require.NoError(t, os.Link(filepath.Join(dir, "val/m/mx0x.jpg"), filepath.Join(dir, "val/m/again.jpg")))
	set, _ := open(t, Source{Data: dir}, asking(recipe.ProtocolAuto, 1))
	groupOf := map[string]int{}
	for _, im := range set.Test.Images {
		groupOf[filepath.Base(im.Path)] = im.Group
	}
	require.NotZero(t, groupOf["again.jpg"])
	require.Equal(t, groupOf["mx0x.jpg"], groupOf["again.jpg"])
	require.NotEqual(t, groupOf["mx1x.jpg"], groupOf["again.jpg"])
}

func TestOnlyTheProtocolAllTrainsOnRowsThatSayTest(t *testing.T) {
	dir, classes := t.TempDir(), []string{"a", "b", "c", "d"}
	photos(t, dir, 6, classes...)
	table := filepath.Join(dir, "t.csv")
	writeTable(t, table, "label,subset", 6, classes, func(c, i int) string { return classes[c] + []string{",train", ",test", ",extra"}[i%3] })
	for _, protocol := range []string{recipe.ProtocolAuto, recipe.ProtocolTrain} {
		_, _, err := new(Opener).Open(t.Context(), Source{Data: table}, asking(protocol, 1))
		require.ErrorContains(t, err, "sets rows apart for testing", protocol)
	}
	open(t, Source{Data: table}, asking(recipe.ProtocolAll, 1))
}

func TestMovedHalvesAreKeptByAResume(t *testing.T) {
	dir, out, r := t.TempDir(), t.TempDir(), asking(recipe.ProtocolHalves, 1)
	photos(t, dir, 3, "a", "b", "c", "d", "e", "f")
	today, err := dataset.Open(dir, dataset.LayoutAuto)
	require.NoError(t, err)
	defer today.Close()
	parent := &dataset.Set{Train: &dataset.Split{Classes: []string{"a", "b", "c", "d"}}, Test: &dataset.Split{Classes: []string{"e", "f", "unlabelled"}}}
	plan, err := draw(withHalvesOf(today, parent), r)
	require.NoError(t, err)
	_, err = plan.Divide()
	require.NoError(t, err)
	require.NoError(t, Store(out, plan))

	set, _ := open(t, Source{Data: dir, Stored: out}, r)
	require.Equal(t, []string{"e", "f"}, set.Test.Classes)
	inventory, err := ReadInventory(t.Context(), out)
	require.NoError(t, err)
	changes, err := new(Opener).Compare(t.Context(), inventory, dir, r, Names)
	require.NoError(t, err)
	require.True(t, changes.None(), changes)
}

func TestSeenQueriesStayOutAndChangeNoTrainingImage(t *testing.T) {
	dir, out, r := t.TempDir(), t.TempDir(), asking(recipe.ProtocolAuto, 1)
	r.Data.Validation = 0.25
	photos(t, filepath.Join(dir, "train"), 8, "a", "b", "c", "d", "e", "f", "g", "h")
	photos(t, filepath.Join(dir, "test"), 10, "a", "b")
	photos(t, filepath.Join(dir, "test"), 3, "x", "y")
	_, alone := open(t, Source{Data: dir}, r)
	require.Equal(t, recipe.ProtocolBoth, alone.Protocol)
	record := func() (*Record, error) {
		return NewRecord(r, nil, nil, pick(alone.Sums, alone.Test.Queries[alone.Test.Known:])), nil
	}
	_, plan := open(t, Source{Data: dir, Parent: record, Initial: record}, r)
	require.NoError(t, Store(out, plan))
	_, resumed := open(t, Source{Data: dir, Stored: out}, r)
	redrawn, err := resumed.WithRoles(resumed.Groups, nil)
	require.NoError(t, err)
	for _, p := range []*Plan{plan, resumed, redrawn} {
		require.Equal(t, alone.Test.Queries[:alone.Test.Known], p.Test.Queries)
		require.Equal(t, 6, p.Test.Fitted)
		require.Equal(t, recipe.ProtocolKnown, p.Protocol)
		require.Equal(t, alone.Test.Gallery, p.Test.Gallery)
		require.Equal(t, alone.Validation[0].Train, p.Validation[0].Train)
	}

	require.NoError(t, Store(out, alone))
	_, begun := open(t, Source{Data: dir, Stored: out, Parent: record, Initial: record}, r)
	require.Equal(t, alone.Test.Queries, begun.Test.Queries)
}
