package sweep

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/cluster/launch"
	"github.com/metrixml/metrix/internal/engines"
	"github.com/metrixml/metrix/internal/job"
	"github.com/metrixml/metrix/internal/results/report"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/usererror"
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

// gpusFor returns the number of this machine's GPUs, or 0 if none of the runs trains on one.
func gpusFor(runs []pending) int {
	if slices.ContainsFunc(runs, func(r pending) bool { return engines.OnGPU(r.Recipe) }) {
		return engines.Visible()
	}
	return 0
}

// slots divides this machine among the runs that train at the same time: each gets its own GPUs, and a share of the cores.
func (o Grid) slots(all launch.Settings, runs []pending, gpus int) []launch.Settings {
	slots := slices.Repeat([]launch.Settings{all}, min(o.Parallel, len(runs)))
	if len(slots) < 2 {
		return slots
	}
	workers := 1
	for _, r := range runs {
		workers = max(workers, r.Recipe.Workers)
	}
	if gpus > 0 && len(slots)*workers > gpus {
		slots = slots[:max(1, gpus/workers)]
		o.Say("Note: the machine has %d GPUs and a run takes %d, so --parallel is lowered to %d.", gpus, workers, len(slots))
	}
	for i := range slots {
		slots[i].Beside, slots[i].FirstRank = true, i*workers
		slots[i].Cores = max(1, (runtime.GOMAXPROCS(0)+i)/len(slots))
	}
	return slots
}

// Execute trains one run of a sweep with its share of the machine. Several goroutines call it.
type Execute func(j *job.Job, name string, share launch.Settings) error

// Train trains the runs that are left, and saves the table after each. Its error is an interruption or a table that cannot be written.
func (o Grid) Train(ctx context.Context, stop <-chan struct{}, rows []*report.Row, stored *rundir.Mirror, machine launch.Settings, execute Execute) error {
	waiting, cancel := cli.Until(ctx, stop)
	defer cancel()
	runs, quiet := o.left(rows), o
	quiet.Say = nil // Check has said it
	queue := make(chan pending, len(runs))
	for _, r := range runs {
		queue <- r
	}
	close(queue)
	var table sync.Mutex
	ended := func(r pending, err error) error {
		table.Lock()
		defer table.Unlock()
		if err = cmp.Or(err, stored.Pull(ctx)); err == nil {
			r.Result, err = rundir.ReadResult(r.Out)
		}
		switch {
		case err == nil:
			r.State = report.Finished
		case errors.Is(err, cli.ErrInterrupted) || waiting.Err() != nil:
			return cli.ErrInterrupted
		default:
			r.State, r.Failure = report.Failed, usererror.Sentence(err)
			o.Say("Run %d failed: %s", r.number, r.Failure)
		}
		return report.Tabulate(rows).Save(o.Out)
	}
	var slots errgroup.Group
	for _, share := range o.slots(machine, runs, gpusFor(runs)) {
		slots.Go(func() error {
			for r := range queue {
				if waiting.Err() != nil {
					return cli.ErrInterrupted
				}
				o.Say("\nRun %d of %d: %s, seed %d, in %s", r.number, len(rows)*o.Seeds, r.row.Name, r.Seed, r.Place)
				j, err := quiet.Prepare(waiting, r.row, r.Run)
				if err == nil {
					err = errors.Join(execute(j, fmt.Sprint("run ", r.number), share), j.Close(ctx))
				}
				if err := ended(r, err); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return slots.Wait()
}
