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
	q, quiet := o.newQueue(rows, stored), o
	quiet.Events = nil // Check has sent them.
	s := &schedule{Grid: o, queue: q, gpus: gpusFor(q.waiting)}
	s.outageWaiter = quiet.newOutageWaiter(waiting, q.waiting, stored, machine.Timeout)
	s.outageWaiter.events = o.Events
	quiet.Events = o.RunEvents
	once := func(r *assignedRun, share launch.Settings) error {
		j, err := quiet.Prepare(waiting, r.row, r.Run)
		if err != nil {
			return err
		}
		return errors.Join(execute(j, fmt.Sprint("run ", r.number), share), j.Close(ctx))
	}
	s.train = func(r *assignedRun, share launch.Settings) (result *scoring.Result, err error) {
		o.Events.Infof("\nRun %d of %d: %s, seed %d, in %s", r.number, len(rows)*o.Seeds, r.row.Name, r.Seed, r.Place)
		share.Cores = coresOf(r.Recipe, share, o.taskCores(machine))
		// do retries its function across outages of the output folder, the data or the servers. An earlier attempt may have left its claim.
		err = s.outageWaiter.do(waiting, r.row, func() error {
			if err := removeOwnClaims(waiting, stored.Claims(r.Out)); err != nil {
				return err
			}
			return once(r, share)
		})
		if err != nil {
			return nil, err
		}
		err = s.outageWaiter.do(waiting, nil, func() (err error) {
			result, err = q.result(ctx, r)
			return err
		})
		return result, err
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
	err := s.all(ctx, waiting, slots)
	stopRetrying()
	q.close(waiting)
	var table *report.Table
	unsaved := s.outageWaiter.do(waiting, nil, func() (err error) {
		table, err = q.lastTable(context.WithoutCancel(ctx))
		return err
	})
	// err is the error of the runs, and unsaved that of storing the last table. An outage of either is reported with its remedy.
	switch {
	case errors.Is(err, errOutage) || err == nil && errors.Is(unsaved, errOutage):
		return nil, fmt.Errorf("%v %w; repeat the command to resume", errOutage, cmp.Or(err, unsaved))
	case errors.Is(unsaved, cli.ErrInterrupted) && err != nil:
		return nil, err
	}
	return table, errors.Join(err, unsaved)
}
