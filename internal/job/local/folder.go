package local

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/metrixml/metrix/internal/cluster/launch"
	"github.com/metrixml/metrix/internal/event"
	"github.com/metrixml/metrix/internal/storage/disk"
)

// awaitFolder waits until the output folder can be written, for at most the timeout. Workers defer their writes, but between two
// stages the leader writes by itself.
func (o Runner) awaitFolder(ctx context.Context, stop <-chan struct{}, out string, show Screen) error {
	err := disk.Probe(out)
	if err == nil {
		return nil
	}
	limit := cmp.Or(o.Timeout, launch.Timeout)
	show.Tell(event.Advice(fmt.Sprintf("the output folder cannot be written (%v). Free space there; the job waits for up to %v.", err, limit)))
	expired := time.After(limit)
	for err != nil {
		select {
		case <-time.After(time.Second):
			err = disk.Probe(out)
		case <-expired:
			return fmt.Errorf("the output folder %s cannot be written: %w; free space there, and repeat the command with --resume", out, err)
		case <-stop:
			return launch.ErrStopped
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}
