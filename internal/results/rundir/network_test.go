package rundir

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/storage/bucket/buckettest"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
)

func TestTheAddressOfACheckpointMayEndInASlash(t *testing.T) {
	out := t.TempDir()
	c := evaluated(4, nil).Checkpoint
	for _, step := range []int64{4, 8} {
		c.Manifest.Step = step
		_, err := checkpoint.Save(Checkpoints(out), c.Manifest, c.Files, 2)
		require.NoError(t, err)
	}
	address := buckettest.File(t, out) + "/" + stepName(checkpointsName, 4)
	for _, ending := range []string{"", "/"} {
		local, err := FindCheckpoint(address + ending)
		require.NoError(t, err)
		manifest, err := checkpoint.Verify(local)
		require.NoError(t, err)
		require.EqualValues(t, 4, manifest.Step)
	}
}
