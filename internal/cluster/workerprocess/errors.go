package workerprocess

import (
	"context"
	"errors"
	"slices"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/run"
)

// finished reports whether the run has reached its end, so that a worker that comes too late, such as a
// Pod that was restarted, has nothing to complain of.
func (p *Process) finished(ctx context.Context, client *api.Client) bool {
	s, err := client.Status(ctx)
	return err == nil && slices.ContainsFunc(s.Runs, func(r api.RunStatus) bool {
		return r.Run == run.ID(p.Run) && r.Phase == api.Finished
	})
}

// refused marks the error of an object store that wants other credentials or another bucket as one of the user, so that a Job
// fails at once. It does not if the run has begun: then the keys have ended, and who waits and tries again will find new ones.
func (p *Process) refused(ctx context.Context, client *api.Client, err error) error {
	if !errors.Is(err, bucket.ErrRefused) {
		return err
	}
	s, unknown := client.Status(ctx)
	if unknown != nil || slices.ContainsFunc(s.Runs, func(r api.RunStatus) bool {
		return r.Run == run.ID(p.Run) && (r.Step > 0 || r.Checkpoint != nil || len(r.Members) > 0)
	}) {
		return err
	}
	return cli.Usage(err)
}

// unreadable is that for images, which are wrong for good in all other cases too, unless their store is away.
func (p *Process) unreadable(ctx context.Context, client *api.Client, err error) error {
	if errors.Is(err, bucket.ErrRefused) || errors.Is(err, bucket.ErrAway) {
		return p.refused(ctx, client, err)
	}
	return cli.Usage(err)
}
