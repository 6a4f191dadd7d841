package job

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/recipe"
)

// Batches of a published recipe have at most the classes that there are, in shards of about the same size.
func TestBatchesOfSmallData(t *testing.T) {
	for _, c := range []struct {
		batch   recipe.Batch
		classes int
		want    []string
	}{
		{recipe.Batch{Classes: 1000, Images: 4, Micro: 200}, 1000, nil},
		{recipe.Batch{Classes: 1000, Images: 4, Micro: 200}, 98, []string{"batch.classes=98", "batch.micro=196"}},
		{recipe.Batch{Classes: 450, Images: 2, Micro: 60}, 37, []string{"batch.classes=36", "batch.micro=36"}},
		{recipe.Batch{Classes: 96, Images: 6, Micro: 48, SuperClasses: 3}, 50, []string{"batch.classes=48", "batch.micro=48"}},
		{recipe.Batch{Classes: 20, Images: 5, Shards: 10}, 11, []string{"batch.classes=10", "batch.shards=5"}},
		{recipe.Batch{Classes: 20, Images: 5}, 11, []string{"batch.classes=11"}},
	} {
		r := recipe.Default()
		r.Batch = c.batch
		require.Equal(t, c.want, smallerBatch(r, &dataset.Split{Classes: make([]string, c.classes)}), c)
	}
}
