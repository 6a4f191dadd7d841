package serve

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/metrixml/metrix/internal/message/usererror"
)

// AwaitShelf is OpenShelf for a server that may start between the replacement of its model and that of its index. It waits until they
// match or ctx ends, unless the model is pinned. It is called once.
func (s *Server) AwaitShelf(ctx context.Context, origin Origin) (*Shelf, error) {
	tried, _ := origin.look(ctx) // OpenShelf reports the error
	shelf, err := OpenShelf(ctx, origin, s.config.Threads)
	if origin.Pinned || !errors.As(err, new(mismatch)) {
		return shelf, err
	}
	close(s.mismatched)
	for err != nil {
		slog.Warn("not ready: waiting until the model and the index match", "reason", usererror.Sentence(err))
		var retry <-chan time.Time
		if !errors.As(err, new(mismatch)) { // such as a file that is being replaced
			retry = time.After(retryInterval)
		}
		tried = origin.awaitChange(ctx, tried, retry)
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		shelf, err = OpenShelf(ctx, origin, s.config.Threads)
	}
	return shelf, nil
}

// awaitChange returns the versions of the origin once they are others than before, it is time to retry, or ctx ends.
func (o Origin) awaitChange(ctx context.Context, before versions, retry <-chan time.Time) versions {
	for tick := time.Tick(o.pollInterval()); ; {
		select {
		case <-ctx.Done():
			return before
		case <-retry:
			return before
		case <-tick:
		}
		seen, err := o.look(ctx)
		gone := seen.model == "" && before.model != "" // its name must not be taken for that of a pretrained model
		if err == nil && seen != before && !gone {
			return seen
		}
	}
}
