package recipe

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// Batches of a published recipe have at most the classes that there are, in shards of about the same size.
func TestBatchesOfSmallData(t *testing.T) {
	for _, c := range []struct {
		batch   Batch
		classes int
		want    Batch
	}{
		{Batch{Classes: 1000, Images: 4, Micro: 200}, 98, Batch{Classes: 98, Images: 4, Micro: 196}},
		{Batch{Classes: 450, Images: 2, Micro: 60}, 37, Batch{Classes: 36, Images: 2, Micro: 36}},
		{Batch{Classes: 96, Images: 6, Micro: 48, SuperClasses: 3}, 50, Batch{Classes: 48, Images: 6, Micro: 48, SuperClasses: 3}},
		{Batch{Classes: 20, Images: 5, Shards: 10}, 11, Batch{Classes: 10, Images: 5, Shards: 5}},
		{Batch{Classes: 20, Images: 5}, 11, Batch{Classes: 11, Images: 5}},
	} {
		require.Equal(t, c.want, smallerBatch(c.batch, c.classes))
	}
}

func TestTheAdvisedShardsDivideTheBatch(t *testing.T) {
	note := func(workers string) string {
		return notesOf(t, "batch: {classes: 12, shards: 2}", "workers="+workers)[0]
	}
	require.Contains(t, note("4"), "--set batch.shards=4,")
	require.Contains(t, note("5"), "--set batch.shards=6,")
	require.Contains(t, note("13"), "raise batch.classes and set batch.shards")
}

func TestTheHeadSearchGrowsWithTheDataset(t *testing.T) {
	for _, c := range []struct {
		classes   int
		set, want string
	}{
		{511, "", "multi_similarity 16x4"},
		{512, "", "supcon 128x2"},
		{512, "version=4", "multi_similarity 16x4"},
		{512, "model.search=none", "multi_similarity 16x4"},
		{512, "loss.params.gamma=40", "multi_similarity 128x2"},
		{512, "loss.form=arcface batch.images=4", "arcface 128x4"},
		{512, "version=4 model.features=train", "multi_similarity 16x4"},
	} {
		set := append(strings.Fields(c.set), "data.protocol=known")
		r, _, _, err := Resolve("features", set, world{classes: c.classes, aspect: 1}.facts(t))
		require.NoError(t, err, c.set)
		require.Equal(t, c.want, fmt.Sprintf("%s %dx%d", r.Loss.Form, r.Batch.Classes, r.Batch.Images), c.set)
	}
}
