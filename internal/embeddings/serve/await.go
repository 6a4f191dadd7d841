package serve

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/metrixml/metrix/internal/message/usererror"
)

// AwaitShelf is like OpenShelf, for a server that may start after its model was replaced and before its index was. It waits until
// the two match or ctx ends, unless the model is pinned, which means that it is never reloaded. It must be called only once.
func (s *Server) AwaitShelf(ctx context.Context, origin Origin) (*Shelf, error) {
	// lastAttempt has the versions of the model and the index as they were before the last attempt to open them.
	lastAttempt, _ := origin.currentVersions(ctx) // OpenShelf reports the error
	shelf, err := OpenShelf(ctx, origin, s.config.Threads)
	if origin.Pinned || !errors.As(err, new(mismatch)) {
		return shelf, err
	}
	close(s.mismatched) // This tells the server that it has to wait.
	for err != nil {
		slog.Warn("not ready: waiting until the model and the index match", "reason", usererror.Sentence(err))
		// Only new files can end a mismatch, so retry then stays nil and never fires. Any other error may pass by itself, as when a
		// file is just being replaced.
		var retry <-chan time.Time
		if !errors.As(err, new(mismatch)) {
			retry = time.After(retryInterval)
		}
		lastAttempt = origin.awaitChange(ctx, lastAttempt, retry)
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		shelf, err = OpenShelf(ctx, origin, s.config.Threads)
	}
	return shelf, nil
}

// awaitChange waits until the versions of the origin differ from before, retry fires or ctx ends, and returns the versions.
func (o Origin) awaitChange(ctx context.Context, before versions, retry <-chan time.Time) versions {
	tick := time.Tick(o.pollInterval())
	for {
		select {
		case <-ctx.Done():
			return before
		case <-retry:
			return before
		case <-tick:
		}
		latest, err := o.currentVersions(ctx)
		// A model that has disappeared is no change: opening it would take its path for the name of a pretrained model.
		gone := latest.model == "" && before.model != ""
		if err == nil && latest != before && !gone {
			return latest
		}
	}
}
