package recipe

import (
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
