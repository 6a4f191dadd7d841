package rundir

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/internal/storage/disk"
)

// reservation names the file that says that a stopped worker is writing the checkpoint of a step.
func reservation(step int64) string { return fmt.Sprintf(".saving-%d", step) }

// Reserve elects one of the workers that were stopped together to write the checkpoint, and reports whether it is this worker.
// Their steps differ by one at most. In an object store two workers that ask at once can both be first, and then write the same
// bits. release must be called.
func (w *Writer) Reserve(ctx context.Context, step int64) (first bool, release func()) {
	if w.remote != nil {
		return w.remote.reserve(ctx, step)
	}
	path := func(step int64) string { return filepath.Join(w.out, reservation(step)) }
	for _, other := range []int64{step - 1, step + 1} {
		if _, err := os.Stat(disk.Fresh(path(other))); err == nil {
			return false, func() {}
		}
	}
	if err := os.Mkdir(path(step), 0o777); err != nil {
		// After any other error than an existing reservation, this worker tries to write the checkpoint.
		return !errors.Is(err, fs.ErrExist), func() {}
	}
	// An earlier holder may have written the checkpoint already, and released its reservation. A checkpoint that cannot be read
	// does not count.
	written, _ := checkpoint.After(Checkpoints(w.out), step-1)
	return written == "", func() { _ = os.Remove(path(step)) }
}

func (store *remote) reserve(ctx context.Context, step int64) (first bool, release func()) {
	if store.reserved(ctx, step-1, step+1) {
		return false, func() {}
	}
	err := store.patience.ask(ctx, func(ctx context.Context) error { return store.WriteSmall(ctx, reservation(step), nil) })
	if err != nil { // a store throttles later writers of the same name
		return !store.reserved(ctx, step, step), func() {}
	}
	written, _ := store.newestInStore(ctx, step-1)
	return written == "", func() { // the upload may have outlasted ctx
		_ = store.patience.ask(store.ctx, func(ctx context.Context) error { return store.Delete(ctx, reservation(step)) })
	}
}

// reserved reports whether the store is known to have a reservation of a step from first to last.
func (store *remote) reserved(ctx context.Context, first, last int64) bool {
	err := store.patience.ask(ctx, func(ctx context.Context) (err error) {
		for step := first; step <= last; step++ {
			_, err = store.Look(ctx, reservation(step))
			if err == nil {
				break
			}
		}
		return err
	})
	return err == nil
}
