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
// outage outlasts machine.Timeout, or if no working GPU is left. An outage is a time in which the output folder, the data or the servers
// do not answer, which probes find out (outage.go).
func (o Grid) Train(
	ctx context.Context, stop <-chan struct{}, rows []*report.Row, stored *rundir.Mirror, machine launch.Settings, execute Execute,
) (*report.Table, error) {
	// ctx ends the work at once. The context waiting is for whatever only waits or prepares, and ends as soon as the user asks to stop.
	waiting, cancel := cli.Until(ctx, stop)
	defer cancel()
	q := o.newQueue(rows, stored)
	runsLeft := q.waiting
	s := &schedule{Grid: o, queue: q, gpus: gpusFor(runsLeft)}
	// The probes prepare the rows again, whose events Check has sent already.
	s.outageWaiter = o.silent().newOutageWaiter(waiting, runsLeft, stored, machine.Timeout)
	s.outageWaiter.events = o.Events
	s.train = func(r *assignedRun, share launch.Settings) (*scoring.Result, error) {
		share.Cores = coresOf(r.Recipe, share, o.taskCores(machine))
		return s.trainAcrossOutages(ctx, waiting, r, share, execute)
	}
	// A long run may get several slots (its width), but only if all runs train on GPUs.
	slots := o.slots(machine, runsLeft, s.gpus)
	anyWithoutGPU := slices.ContainsFunc(runsLeft, func(r pending) bool { return !devices.OnGPU(r.Recipe) })
	if !anyWithoutGPU {
		s.widths = o.widen(runsLeft, s.gpus.modelsOf(slots))
	}
	if text := s.widths.sentence(rows); text != "" {
		o.Events.Noticef("%s.", text)
	}
	// While the runs train, a table that could not be stored is tried again in the background.
	stopRetrying := q.retryTable(ctx)
	trainErr := s.trainAll(ctx, waiting, slots)
	stopRetrying()
	q.close(waiting)
	// The last table is stored after an error or an interruption, too. The nil row says that this work belongs to no run.
	var table *report.Table
	tableErr := s.outageWaiter.do(waiting, nil, func() (err error) {
		table, err = q.lastTable(context.WithoutCancel(ctx))
		return err
	})
	// An outage of the runs or of the last table is reported with its remedy.
	if firstErr := cmp.Or(trainErr, tableErr); errors.Is(firstErr, errOutage) {
		return nil, fmt.Errorf("%v %w; repeat the command to resume", errOutage, firstErr)
	}
	// That the wait for the table was interrupted adds nothing to an error of the training.
	if trainErr != nil && errors.Is(tableErr, cli.ErrInterrupted) {
		return nil, trainErr
	}
	return table, errors.Join(trainErr, tableErr)
}

// trainAcrossOutages trains a run and reads its result. It retries both across outages of the output folder, the data or the servers.
func (s *schedule) trainAcrossOutages(
	ctx, waiting context.Context, r *assignedRun, share launch.Settings, execute Execute,
) (result *scoring.Result, err error) {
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
