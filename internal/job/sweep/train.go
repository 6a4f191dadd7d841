package sweep

import (
	"context"
	"errors"
	"fmt"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/cluster/launch"
	"github.com/metrixml/metrix/internal/job"
	"github.com/metrixml/metrix/internal/results/report"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/results/scoring"
)

// pending is a run that is not finished.
type pending struct {
	*report.Run
	row    *report.Row
	number int // among all runs, from 1
}

// left lists them: the first seed of all rows, then the second, so that the table compares all rows early.
func (o Grid) left(rows []*report.Row) (runs []pending) {
	for n := range o.Seeds * len(rows) {
		if row := rows[n%len(rows)]; row.Runs[n/len(rows)].State != report.Finished {
			runs = append(runs, pending{row.Runs[n/len(rows)], row, n + 1})
		}
	}
	return runs
}

// Execute trains one run of a sweep with its share of the machine. Several goroutines call it.
type Execute func(j *job.Job, name string, share launch.Settings) error

// Train trains the runs that are left, and saves the table after each. Its error is an interruption, a folder that cannot be written,
// or that no GPU is left.
func (o Grid) Train(ctx context.Context, stop <-chan struct{}, rows []*report.Row, stored *rundir.Mirror, machine launch.Settings, execute Execute) error {
	waiting, cancel := cli.Until(ctx, stop)
	defer cancel()
	q, quiet := o.newQueue(rows, stored), o
	defer q.close(waiting)
	quiet.Say = nil // Check has said it
	s := &schedule{Grid: o, queue: q, gpus: gpusFor(q.waiting)}
	s.train = func(r *turn, share launch.Settings) (*scoring.Result, error) {
		o.Say("\nRun %d of %d: %s, seed %d, in %s", r.number, len(rows)*o.Seeds, r.row.Name, r.Seed, r.Place)
		j, err := quiet.Prepare(waiting, r.row, r.Run)
		if err != nil {
			return nil, err
		}
		if err := errors.Join(execute(j, fmt.Sprint("run ", r.number), share), j.Close(ctx)); err != nil {
			return nil, err
		}
		return q.result(ctx, r)
	}
	return s.all(ctx, waiting, o.slots(machine, q.waiting, s.gpus))
}
