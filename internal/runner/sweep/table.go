package sweep

import (
	"context"
	"sync"

	"github.com/metrixml/metrix/internal/clock"
	"github.com/metrixml/metrix/internal/results/report"
)

// storeTable writes the table of the runs so far to the sweep's folder, and uploads it if that is in an object store.
// q.stale records whether this has failed. The caller holds mu.
func (q *queue) storeTable(ctx context.Context) (*report.Table, error) {
	table := q.memo.Tabulate(q.rows)
	err := table.Save(q.out)
	if err == nil {
		err = q.stored.PushFiles(ctx, report.TableFiles(q.out)...)
	}
	q.stale = err != nil
	return table, err
}

// retryTable keeps trying to store a table that could not be stored, since the next run may take days. It does so until stop is called.
func (q *queue) retryTable(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var retrying sync.WaitGroup
	retrying.Go(func() {
		for {
			if clock.Sleep(ctx, lastPause) != nil { // lastPause is the longest pause between two tries in an outage.
				return
			}
			q.mu.Lock()
			if q.stale {
				// The table also gets the runs that other tasks have finished meanwhile.
				leased := q.observe(ctx)
				q.readOthers(ctx, leased, q.taskCount)
				_, _ = q.storeTable(ctx) // the first failure has been reported
			}
			q.mu.Unlock()
		}
	})
	return func() {
		cancel()
		retrying.Wait()
	}
}

// lastTable stores the table with all that other tasks have finished.
func (q *queue) lastTable(ctx context.Context) (*report.Table, error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.readOthers(ctx, nil, len(q.waiting)) // With this limit, it looks at every run that this task has not seen end.
	return q.storeTable(ctx)
}
