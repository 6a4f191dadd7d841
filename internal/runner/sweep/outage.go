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
	limit        time.Duration           // timeout of one outage (--timeout); 0 for none
	events       event.Sink              // receives the notice that the sweep waits; the caller of newOutageWaiter sets it
	sharedProbes []probe                 // probes of what all runs need
	probesOfRow  map[*report.Row][]probe // probes of what the runs of one row need

	mu          sync.Mutex // guards outageBegan, since runs train at the same time
	outageBegan time.Time  // when the outage began, so that the runs of a queue do not each wait for it; zero if there is none
}

// newOutageWaiter returns a waiter for some runs. It keeps only the probes that succeed now, since any other would make every failure
// look like an outage. Some probes prepare a row again, and so repeat the messages of Grid.Check unless o.Events is nil.
// stored is the output folder in an object store, or nil for one on a disk.
func (o Grid) newOutageWaiter(ctx context.Context, runs []pending, stored *rundir.Mirror, limit time.Duration) *outageWaiter {
	w := &outageWaiter{limit: limit, probesOfRow: map[*report.Row][]probe{}}
	if len(runs) == 0 {
		return w
	}
	probeOutput := func(ctx context.Context) error {
		if err := disk.Probe(o.Out); err != nil {
			return fmt.Errorf("the output folder cannot be written: %w", err)
		}
		return stored.Claims(o.Out).Probe(ctx) // This tries a write to the object store, if the output is in one.
	}
	// TryNATS is nil unless the runs share a NATS server.
	w.sharedProbes = slices.DeleteFunc([]probe{probeOutput, o.TryNATS}, func(try probe) bool { return try == nil || try(ctx) != nil })
	// readable says of each place that was tried whether it could be read. "" stands for a key that is not set, and is never tried.
	readable := map[string]bool{"": false}
	for _, run := range runs {
		if w.probesOfRow[run.row] != nil { // Another run of this row has already added its probes.
			continue
		}
		// The places are the row's dataset, the dataset that the recipe names, and the initial model.
		for _, place := range []string{run.row.Data, run.Recipe.Data.Path, run.Recipe.Model.Pretrained} {
			if _, tried := readable[place]; !tried {
				readable[place] = probePlace(ctx, place) == nil
			}
			if readable[place] {
				w.probesOfRow[run.row] = append(w.probesOfRow[run.row], func(ctx context.Context) error { return probePlace(ctx, place) })
			}
		}
		// The last probe resolves the row's recipe again, with its data and its model. That has succeeded in Grid.Check.
		w.probesOfRow[run.row] = append(w.probesOfRow[run.row], func(ctx context.Context) error {
			_, err := o.prepareRow(ctx, run.row)
			return err
		})
	}
	return w
}

// probePlace returns an error if a file, a folder or an address in an object store cannot be reached.
func probePlace(ctx context.Context, place string) error {
	return vfs.With(ctx, place, func(folder vfs.Folder) error { return folder.Reach(ctx) })
}

// firstUnreachable returns the error of the first probe that fails for a row, or nil if all succeed. row may be nil. The error of a
// shared probe is an errOutage.
func (w *outageWaiter) firstUnreachable(ctx context.Context, row *report.Row) error {
	for _, try := range w.sharedProbes {
		if err := try(ctx); err != nil {
			return outage{err}
		}
	}
	for _, try := range w.probesOfRow[row] {
		if err := try(ctx); err != nil {
			return err
		}
	}
	return nil
}

// outage is an errOutage with the message of its cause.
type outage struct{ error }

// Is makes an outage match errOutage.
func (outage) Is(target error) bool { return target == errOutage }

// mayBeBriefOutage reports whether an error comes from an object store or the model hub, which may be back before it is probed.
// A waiter without shared probes, such as the zero value, reports false for every error.
func (w *outageWaiter) mayBeBriefOutage(err error) bool {
	isOfServer := errors.Is(err, bucket.ErrAway) || errors.Is(err, bucket.ErrRefused) || errors.Is(err, hub.ErrAway)
	return len(w.sharedProbes) > 0 && isOfServer
}

// do calls try until it succeeds, fails without an outage, or the outage outlasts the limit. In the last case, the error is an errOutage
// if no other run could go on either. row is the row of the run that is tried. It is nil for other work, such as taking the
// next run from the queue.
func (w *outageWaiter) do(ctx context.Context, row *report.Row, try func() error) error {
	pause, outages := firstPause, 1 // outages counts the times that the timeout has started.
	for {
		began := time.Now()
		err := try()
		if err == nil {
			// A success ends the outage only if it is a run's, or has followed a wait. Taking a run from the queue does not
			// show that its data can be reached.
			hasWaited := pause > firstPause
			if row != nil || hasWaited {
				w.endOutage()
			}
			return nil
		}
		// An interruption is no outage, and neither is a folder that another process has claimed.
		if ctx.Err() != nil || errors.Is(err, cli.ErrInterrupted) || errors.As(err, new(*claim.Taken)) {
			return err
		}
		// If all probes succeed, the failure is the run's own, unless a server may have been away briefly.
		unreachable := w.firstUnreachable(ctx, row)
		if unreachable == nil && !w.mayBeBriefOutage(err) {
			w.endOutage()
			return err
		}
		// An attempt that lasted longer than the limit has trained since the last outage, so this is a new one.
		isNewOutage := w.limit > 0 && time.Since(began) > w.limit
		if isNewOutage && outages < mostOutages {
			outages++
			w.endOutage()
		}
		// The loop pauses at least once, and then until all probes succeed.
		for {
			cause := err
			if unreachable != nil {
				cause = unreachable
			}
			if err := w.wait(ctx, cause, pause); err != nil {
				return err
			}
			pause = min(2*pause, lastPause)
			unreachable = w.firstUnreachable(ctx, row)
			if unreachable == nil {
				break
			}
		}
	}
}

// wait pauses during an outage. If that has reached the limit, it returns the cause instead.
func (w *outageWaiter) wait(ctx context.Context, cause error, pause time.Duration) error {
	if ctx.Err() != nil {
		return cli.ErrInterrupted
	}
	lasted := w.durationOfOutage(cause)
	if w.limit > 0 && lasted >= w.limit {
		return fmt.Errorf("after %v (--timeout): %w", w.limit, cause)
	}
	if w.limit > 0 {
		pause = min(pause, w.limit-lasted)
	}
	select {
	case <-ctx.Done():
		return cli.ErrInterrupted
	case <-time.After(pause):
		return nil
	}
}

// durationOfOutage returns how long the outage has lasted, and begins and announces one if there is none.
func (w *outageWaiter) durationOfOutage(cause error) time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.outageBegan.IsZero() {
		w.outageBegan = time.Now()
		limit := "without a limit"
		if w.limit > 0 {
			limit = fmt.Sprint("for up to ", w.limit)
		}
		w.events.Noticef("the sweep waits %s (--timeout): %s", limit, usererror.Sentence(cause))
	}
	return time.Since(w.outageBegan)
}

// endOutage ends the outage, so that the next one has the whole timeout.
func (w *outageWaiter) endOutage() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.outageBegan = time.Time{}
}

// removeOwnClaims removes from a run's folder the claims of this process's earlier attempts, which an outage has left behind.
// A claim is the lease that keeps other processes out of the folder.
func removeOwnClaims(ctx context.Context, folder *claim.Folder) error {
	claims, err := claim.NewObserver(folder).All(ctx)
	for _, seen := range claims {
		if seen.IsThisProcess() {
			err = errors.Join(err, folder.Remove(ctx, seen.Holder))
		}
	}
	return err
}
