package workerprocess

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/run"
)

// runIsFinished reports whether the run has reached its end, so that a worker that comes too late, such as a
// Pod that was restarted, has nothing to complain of.
func (p *Process) runIsFinished(ctx context.Context, client *api.Client) bool {
	s, _ := p.status(ctx, client)
	return s != nil && s.Phase == api.Finished
}

// status is what the coordinators know of the run; nil if they do not know it, or do not answer within 5 seconds.
func (p *Process) status(ctx context.Context, client *api.Client) (*api.RunStatus, error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	s, err := client.Status(ctx)
	if i := slices.IndexFunc(s.Runs, func(r api.RunStatus) bool { return r.Run == run.ID(p.Run) }); i >= 0 {
		return &s.Runs[i], nil
	}
	return nil, err
}

// markStoreRefusal turns an object store's rejection of the credentials or the bucket into a usage error, so that a Job fails at once. It does
// not if the run has begun: then the credentials have expired, and a worker that retries later will find new ones.
func (p *Process) markStoreRefusal(ctx context.Context, client *api.Client, err error) error {
	if !errors.Is(err, bucket.ErrRefused) {
		return err
	}
	s, statusErr := p.status(ctx, client)
	if statusErr != nil || s != nil && (s.Step > 0 || s.Checkpoint != nil || len(s.Members) > 0) {
		return err
	}
	return cli.Usage(err)
}
