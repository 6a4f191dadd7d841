package allreduce

import (
	"context"
	"sync"

	"github.com/metrixml/metrix/internal/numeric/processors"
)

// mostComputing bounds the chunks that are summed at a time, each of which holds a frame of every peer.
const mostComputing = 16

// tasks are the goroutines of a collective. The first error ends the context of the others.
type tasks struct {
	ctx     context.Context
	cancel  context.CancelCauseFunc
	running sync.WaitGroup
	cores   chan struct{} // semaphore with a value for each running task of compute

	failOnce sync.Once
	err      error
}

func newTasks(ctx context.Context) *tasks {
	t := &tasks{cores: make(chan struct{}, min(mostComputing, processors.Cores()))}
	t.ctx, t.cancel = context.WithCancelCause(ctx)
	return t
}

// start runs do on a goroutine of its own.
func (t *tasks) start(do func(ctx context.Context) error) {
	t.running.Go(func() { t.fail(do(t.ctx)) })
}

// compute waits for a free core and starts do.
func (t *tasks) compute(do func() error) error {
	select {
	case t.cores <- struct{}{}:
	case <-t.ctx.Done():
		return context.Cause(t.ctx)
	}
	t.start(func(context.Context) error {
		defer func() { <-t.cores }()
		return do()
	})
	return nil
}

// fail ends all tasks, unless err is nil.
func (t *tasks) fail(err error) {
	if err == nil {
		return
	}
	t.failOnce.Do(func() {
		t.err = err
		t.cancel(err)
	})
}

// wait returns the first error once all tasks have ended.
func (t *tasks) wait() error {
	t.running.Wait()
	t.cancel(nil)
	return t.err
}

// await waits until a channel has a value or is closed.
func await(ctx context.Context, event <-chan struct{}) error {
	select {
	case <-event:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// parallel calls do for 0 ... n-1 at the same time. The first error ends the context of the others, and is returned.
func parallel(ctx context.Context, n int, do func(ctx context.Context, i int) error) error {
	if n == 1 {
		return do(ctx, 0)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	failed := make(chan error, n)
	var running sync.WaitGroup
	for i := range n {
		running.Go(func() {
			if err := do(ctx, i); err != nil {
				failed <- err
				cancel()
			}
		})
	}
	running.Wait()
	select {
	case err := <-failed:
		return err
	default:
		return nil
	}
}

// inOrder passes what prepare returns for 0 ... n-1 to use, in this order. Up to ahead calls of prepare run at a time.
func inOrder[T any](n, ahead int, prepare func(i int) (T, error), use func(T) error) error {
	type result struct {
		value T
		err   error
	}
	var running sync.WaitGroup
	defer running.Wait()
	var started []chan result
	for i := range n {
		for len(started) < min(n, i+ahead) {
			next, done := len(started), make(chan result, 1)
			started = append(started, done)
			running.Go(func() {
				value, err := prepare(next)
				done <- result{value, err}
			})
		}
		r := <-started[i]
		if r.err != nil {
			return r.err
		}
		if err := use(r.value); err != nil {
			return err
		}
	}
	return nil
}
