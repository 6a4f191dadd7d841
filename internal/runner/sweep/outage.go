package sweep

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/message/usererror"
	"github.com/metrixml/metrix/internal/models/hub"
	"github.com/metrixml/metrix/internal/results/claim"
	"github.com/metrixml/metrix/internal/results/report"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/disk"
	"github.com/metrixml/metrix/internal/storage/vfs"
)

// A command that has just been typed fails at once if it cannot reach its output, data or model. But the later runs of a sweep begin when
// nobody is watching. So after a failure, the sweep probes everything that it could reach at its start. If something is unreachable, the
// sweep waits for it, and retries.

// The pause between two attempts doubles from firstPause up to lastPause.
const (
	firstPause = time.Second
	lastPause  = 15 * time.Second
)

// mostOutages is the number of outages during one run for which the timeout starts afresh.
const mostOutages = 10

// probe returns an error if something cannot be reached now.
type probe func(context.Context) error

// errOutage ends a sweep that has waited in vain for something that all its runs need.
var errOutage = errors.New("the sweep cannot go on")

// outageWaiter retries work across outages. The zero value has nothing to probe, and so never waits.
type outageWaiter struct {
	limit  time.Duration // timeout of one outage; 0 for none
	events event.Sink
	shared []probe                 // probes of what all runs need
	own    map[*report.Row][]probe // probes of what the runs of one row need

	mu    sync.Mutex
	since time.Time // when the outage began, so that the runs of a queue do not each wait for it; zero if there is none
}

// newOutageWaiter keeps the probes that succeed now, for some runs. The probes repeat what Check has said, unless o.Events is nil.
func (o Grid) newOutageWaiter(ctx context.Context, runs []pending, stored *rundir.Mirror, limit time.Duration) *outageWaiter {
	p := &outageWaiter{limit: limit, own: map[*report.Row][]probe{}}
	if len(runs) == 0 {
		return p
	}
	output := func(ctx context.Context) error {
		if err := disk.Probe(o.Out); err != nil {
			return fmt.Errorf("the output folder cannot be written: %w", err)
		}
		return stored.Claims(o.Out).Probe(ctx)
	}
	p.shared = slices.DeleteFunc([]probe{output, o.TryNATS}, func(try probe) bool { return try == nil || try(ctx) != nil })
	readable := map[string]bool{"": false}
	for _, r := range runs {
		if p.own[r.row] != nil {
			continue
		}
		for _, place := range []string{r.row.Data, r.Recipe.Data.Path, r.Recipe.Model.Pretrained} {
			if _, tried := readable[place]; !tried {
				readable[place] = read(ctx, place) == nil
			}
			if readable[place] {
				p.own[r.row] = append(p.own[r.row], func(ctx context.Context) error { return read(ctx, place) })
			}
		}
		p.own[r.row] = append(p.own[r.row], func(ctx context.Context) error {
			_, err := o.prepareRow(ctx, r.row) // this has succeeded in Check
			return err
		})
	}
	return p
}

// read probes a file, a folder or an address in an object store.
func read(ctx context.Context, place string) error {
	return vfs.With(ctx, place, func(folder vfs.Folder) error { return folder.Reach(ctx) })
}

// away returns the error of the first probe that fails for a row. row may be nil. The error of a shared probe is an errOutage.
func (p *outageWaiter) away(ctx context.Context, row *report.Row) error {
	for _, try := range p.shared {
		if err := try(ctx); err != nil {
			return outage{err}
		}
	}
	for _, try := range p.own[row] {
		if err := try(ctx); err != nil {
			return err
		}
	}
	return nil
}

// outage is an errOutage with the message of its cause.
type outage struct{ error }

func (outage) Is(target error) bool { return target == errOutage }

// mayPass reports whether an error comes from a server that the sweep has reached before. The server may be back before it is probed.
func (p *outageWaiter) mayPass(err error) bool {
	return len(p.shared) > 0 && (errors.Is(err, bucket.ErrAway) || errors.Is(err, bucket.ErrRefused) || errors.Is(err, hub.ErrAway))
}

// do calls try until it succeeds, fails without an outage, or the outage outlasts the limit. In the last case, the error is an errOutage
// if no other run could go on either. row is the row of the run that is tried, or nil.
func (p *outageWaiter) do(ctx context.Context, row *report.Row, try func() error) error {
	pause, outages := firstPause, 1
	for {
		began := time.Now()
		err := try()
		if err == nil {
			// A success ends the outage only if it is a run's, or has followed a wait. Handing out a run says nothing of its data.
			if row != nil || pause > firstPause {
				p.reset()
			}
			return nil
		}
		// An interruption is no outage, and neither is a folder that another process has claimed.
		if ctx.Err() != nil || errors.Is(err, cli.ErrInterrupted) || errors.As(err, new(*claim.Taken)) {
			return err
		}
		// away is the error of the first failing probe. If all succeed, the failure is the run's own, unless a server may have been away briefly.
		away := p.away(ctx, row)
		if away == nil && !p.mayPass(err) {
			p.reset()
			return err
		}
		if p.limit > 0 && time.Since(began) > p.limit && outages < mostOutages { // the run has trained since the last outage
			outages++
			p.reset()
		}
		// The loop pauses at least once, and then until all probes succeed.
		for waited := false; away != nil || !waited; waited = true {
			cause := err
			if away != nil {
				cause = away
			}
			if err := p.wait(ctx, cause, pause); err != nil {
				return err
			}
			pause = min(2*pause, lastPause)
			away = p.away(ctx, row)
		}
	}
}

// wait pauses during an outage. If that has reached the limit, it returns the cause instead.
func (p *outageWaiter) wait(ctx context.Context, cause error, pause time.Duration) error {
	if ctx.Err() != nil {
		return cli.ErrInterrupted
	}
	lasted := p.lasted(cause)
	if p.limit > 0 && lasted >= p.limit {
		return fmt.Errorf("after %v (--timeout): %w", p.limit, cause)
	}
	if p.limit > 0 {
		pause = min(pause, p.limit-lasted)
	}
	select {
	case <-ctx.Done():
		return cli.ErrInterrupted
	case <-time.After(pause):
		return nil
	}
}

// lasted returns how long the outage has lasted, and announces a new one.
func (p *outageWaiter) lasted(cause error) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.since.IsZero() {
		p.since = time.Now()
		limit := "without a limit"
		if p.limit > 0 {
			limit = fmt.Sprint("for up to ", p.limit)
		}
		p.events.Noticef("the sweep waits %s (--timeout): %s", limit, usererror.Sentence(cause))
	}
	return time.Since(p.since)
}

// reset ends the outage, so that the next one has the whole timeout.
func (p *outageWaiter) reset() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.since = time.Time{}
}

// removeOwnClaims removes from a run's folder the claims of this process's earlier attempts, which an outage has left behind.
func removeOwnClaims(ctx context.Context, folder *claim.Folder) error {
	all, err := claim.NewObserver(folder).All(ctx)
	for _, s := range all {
		if s.IsThisProcess() {
			err = errors.Join(err, folder.Remove(ctx, s.Holder))
		}
	}
	return err
}
