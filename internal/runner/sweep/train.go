package sweep

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/cluster/launch"
	"github.com/metrixml/metrix/internal/devices"
	"github.com/metrixml/metrix/internal/job"
	"github.com/metrixml/metrix/internal/results/report"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/results/scoring"
)

// Execute trains one run of a sweep with its share of the machine. Several goroutines call it.
type Execute func(j *job.Job, name string, share launch.Settings) error

// Train trains the remaining runs, and stores the table after each run and at the end. It returns an error if it is interrupted, if an
// outage outlasts machine.Timeout, or if no working GPU is left.
func (o Grid) Train(ctx context.Context, stop <-chan struct{}, rows []*report.Row, stored *rundir.Mirror, machine launch.Settings, execute Execute) (*report.Table, error) {
	// ctx ends the work at once, and waiting ends when the user asks to stop.
	waiting, cancel := cli.Until(ctx, stop)
	defer cancel()
	q := o.newQueue(rows, stored)
	s := &schedule{Grid: o, queue: q, gpus: gpusFor(q.waiting)}
	// The probes prepare the rows again, whose events Check has sent already.
	s.outageWaiter = o.silent().newOutageWaiter(waiting, q.waiting, stored, machine.Timeout)
	s.outageWaiter.events = o.Events
	s.train = func(r *assignedRun, share launch.Settings) (*scoring.Result, error) {
		share.Cores = coresOf(r.Recipe, share, o.taskCores(machine))
		return s.trainAcrossOutages(ctx, waiting, r, share, execute)
	}
	// A long run may get several slots (its width), but only if all runs train on GPUs.
	slots := o.slots(machine, q.waiting, s.gpus)
	if !slices.ContainsFunc(q.waiting, func(r pending) bool { return !devices.OnGPU(r.Recipe) }) {
		s.widths = o.widen(q.waiting, s.gpus.modelsOf(slots))
	}
	if text := s.widths.sentence(rows); text != "" {
		o.Events.Noticef("%s.", text)
	}
	// While the runs train, a table that could not be stored is tried again in the background.
	stopRetrying := q.retryTable(ctx)
	err := s.trainAll(ctx, waiting, slots)
	stopRetrying()
	q.close(waiting)
	var table *report.Table
	tableErr := s.outageWaiter.do(waiting, nil, func() (err error) {
		table, err = q.lastTable(context.WithoutCancel(ctx))
		return err
	})
	// An outage of the runs or of the last table is reported with its remedy.
	switch {
	case errors.Is(err, errOutage) || err == nil && errors.Is(tableErr, errOutage):
		return nil, fmt.Errorf("%v %w; repeat the command to resume", errOutage, cmp.Or(err, tableErr))
	case errors.Is(tableErr, cli.ErrInterrupted) && err != nil:
		return nil, err
	}
	return table, errors.Join(err, tableErr)
}

// trainAcrossOutages trains a run and reads its result. It retries both across outages of the output folder, the data or the servers.
func (s *schedule) trainAcrossOutages(ctx, waiting context.Context, r *assignedRun, share launch.Settings, execute Execute) (result *scoring.Result, err error) {
	s.Events.Infof("\nRun %d of %d: %s, seed %d, in %s", r.number, len(s.queue.rows)*s.Seeds, r.row.Name, r.Seed, r.Place)
	err = s.outageWaiter.do(waiting, r.row, func() error { return s.attempt(ctx, waiting, r, share, execute) })
	if err != nil {
		return nil, err
	}
	err = s.outageWaiter.do(waiting, nil, func() (err error) {
		result, err = s.queue.result(ctx, r)
		return err
	})
	return result, err
}

// attempt prepares and executes a run once.
func (s *schedule) attempt(ctx, waiting context.Context, r *assignedRun, share launch.Settings, execute Execute) error {
	// An earlier attempt may have left its claim on the run's folder.
	if err := removeOwnClaims(waiting, s.queue.stored.Claims(r.Out)); err != nil {
		return err
	}
	grid := s.Grid
	grid.Events = s.RunEvents
	j, err := grid.Prepare(waiting, r.row, r.Run)
	if err != nil {
		return err
	}
	return errors.Join(execute(j, fmt.Sprint("run ", r.number), share), j.Close(ctx))
}
