package local

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/metrixml/metrix/internal/cluster/launch"
	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/storage/disk"
)

var errUnwritable = errors.New("the output folder cannot be written")

// awaitFolder waits until the output folder can be written, for at most the timeout. Workers defer their writes, but between two
// stages the leader writes by itself.
func (o Runner) awaitFolder(ctx context.Context, stop <-chan struct{}, out string, show Screen) error {
	err := disk.Probe(out)
	if err == nil {
		return nil
	}
	limit := cmp.Or(o.Timeout, launch.Timeout)
	show.Send(event.Advice(fmt.Sprintf("%v (%v). Free space there; the job waits for up to %v.", errUnwritable, err, limit)))
	expired := time.After(limit)
	for err != nil {
		select {
		case <-time.After(time.Second):
			err = disk.Probe(out)
		case <-expired:
			return fmt.Errorf("%w: %w; free space there", errUnwritable, err)
		case <-stop:
			return launch.ErrStopped
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}
