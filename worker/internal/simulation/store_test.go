package simulation

import (
	"net/http"
	"path"
	"strings"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/internal/storage/simstore"
)

// openStore makes the cluster's bucket, in which the tiny model takes as long as a large one.
func (c *cluster) openStore() {
	c.store = simstore.New(c.service, c.seed)
	c.store.Delay = func(r simstore.Request) time.Duration {
		if r.Bytes == 0 {
			return 0
		}
		switch path.Base(r.Name) {
		case "model.safetensors":
			return c.transfer
		case "optimizer.safetensors":
			return 2 * c.transfer
		}
		return 0
	}
	c.store.Served = func(r simstore.Request, status int) {
		if r.Changes() {
			c.trace("%s %s %s: %d", r.Client, r.Verb, r.Name, status)
		}
		if r.Verb == simstore.Get && status == http.StatusOK && path.Base(r.Name) == "optimizer.safetensors" {
			c.downloads.Add(1)
		}
	}
	if c.inBucket() && c.earlierLog > 0 {
		c.padLog()
	}
}

// padLog begins the step log with a line of padding, so that a few steps are stored in the same way as the steps of a long run.
func (c *cluster) padLog() {
	ctx := c.store.Client("user").Context(c.t.Context())
	folder, err := bucket.Open(ctx, "sim://bucket")
	require.NoError(c.t, err)
	require.NoError(c.t, folder.WriteSmall(ctx, "steps.jsonl", []byte("{}"+strings.Repeat(" ", c.earlierLog)+"\n")))
}

func (s setup) inBucket() bool { return s.service != simstore.Service{} }

// output returns a folder with the output of the run as it is now.
func (c *cluster) output() string {
	if !c.inBucket() {
		return c.sharedFolder()
	}
	dir := c.t.TempDir()
	require.NoError(c.t, c.store.Export(dir))
	return dir
}

// saved is the step of the newest checkpoint, or 0.
func (c *cluster) saved() int {
	folder, _, _ := checkpoint.Find(rundir.Checkpoints(c.output()))
	step, _ := checkpoint.StepOf(path.Base(folder))
	return int(step)
}
