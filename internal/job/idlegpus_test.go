package job

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/job/dryrun"
	"github.com/metrixml/metrix/recipe"
)

func TestAllDevicesAloneIsARemedyOnlyIfAGPUThenHasFewerShards(t *testing.T) {
	for _, c := range []struct {
		name                    string
		workers, asked, visible int
		alone                   bool
	}{
		{"one shard instead of two", 1, 2, 4, true},
		{"two shards instead of four", 1, 1, 3, true},
		{"two shards as before", 1, 2, 3, false},
		{"GPUs without a shard", 1, 1, 8, false},
		{"each worker would take all GPUs", 2, 2, 4, false},
	} {
		r, err := recipe.Parse("r.yaml", []byte("batch: {classes: 32, images: 4, shards: 4}"), nil)
		require.NoError(t, err)
		j := &Job{Needs: &dryrun.Plan{}}
		j.Recipe = r
		j.unaskedGPUs(c.workers, c.asked, c.visible)
		remedy := j.Needs.ForIdleGPUs
		require.Equal(t, c.alone, remedy != nil && remedy.Flags == "--devices all", c.name)
	}
}
