// Package fabric lets the GPUs of all workers of a generation sum among themselves, without their hosts. The fabric is this direct
// connection from GPU to GPU (NCCL). The ring is the default transport between the hosts, and a generation is a period with a fixed
// set of workers.
//
// A [gpulink.Link] is one worker's part, which an engine provides. [Ring] adds it to the ring of the hosts, over which the workers agree on it
// (connect.go), look for a sum that hangs (watch.go), and commit each step. A [History] decides when they give the fabric up.
// A sum is one all-reduce. The trial is the sums with known results by which the workers check a fabric while they connect. A status
// round is an all-gather over the ring, in which the workers tell each other during a step how far their sums are.
//
// A worker that aborts its link can leave arbitrary numbers in the sums of others, which see no error. So no worker trusts a step's
// results, or that they are out of range, until all have said that their sums are complete. Only then do they update the weights.
package fabric

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/metrixml/metrix/allreduce"
	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/gpulink"
	"github.com/metrixml/metrix/internal/numeric/exact"
	"github.com/metrixml/metrix/run"
)

// ErrBroken is wrapped in the error of a step whose link has failed. It ends the generation, and not the worker.
var ErrBroken = errors.New("the sums from GPU to GPU have failed")

// BrokenError is ErrBroken with its cause.
type BrokenError struct{ cause error }

func (e *BrokenError) Error() string { return fmt.Sprintf("%v: %v", ErrBroken, e.cause) }

func (e *BrokenError) Unwrap() []error { return []error{ErrBroken, e.cause} }

// IsConsequence reports whether the link was only aborted, as after a failure on another worker, which then has the real cause.
func (e *BrokenError) IsConsequence() bool { return errors.As(e.cause, new(externalCause)) }

// Config describes one worker's part in a fabric, and has the callbacks by which the worker learns what happens to it.
type Config struct {
	Rank  run.Rank
	World int // the number of workers
	// Obstacle, if not empty, says why this worker must use the ring instead of the fabric.
	Obstacle string
	// Measures asks for a measurement of the bandwidth, which is made only if all workers ask for it.
	Measures bool
	// Connected is called once the fabric works, with what each rank has found in the trial (its library, network and bandwidth), by rank.
	Connected func([]gpulink.Trial)
	// Declined is called with the reason, as a clause, why a step uses the ring.
	Declined func(reason string)

	// Checks say how a faulty fabric is noticed: which further sums the trial has, and how long a sum may last.
	Checks *Checks
	// Failed is called if a link fails while it connects, before Declined is.
	Failed func(reason string)
	// Hangs is called, on any goroutine, if a sum hangs.
	Hangs func(error)
}

// Ring is the ring of a generation whose workers all ask for a fabric. They connect it in the first step that can use it.
//
// A step calls Begin. If that returns true, it calls Start as gradients become ready, then Commit, and End even after an error.
//
// From Begin to Commit, status rounds run in the background, and own the embedded ring (see Lend). r.watch starts them. r.join ends them
// once all workers have called it, and tells whether any has diverged: its loss is not finite, or its gradients are out of range.
type Ring struct {
	*allreduce.Ring
	cfg   Config
	peers peers // the other workers, as this one reaches them over the ring

	triedToConnect    bool         // the workers have tried to connect, which they do once in a generation
	link              gpulink.Link // nil unless all workers have a link
	cancelAbortOnDone func() bool  // undoes Begin's arrangement that the end of the step's context aborts the link

	rounds  *statusRounds               // nil unless status rounds are going on, see watch.go
	series  atomic.Pointer[roundSeries] // the latest status rounds, for the worker's watchdog
	stall   stall                       // for how long the status rounds have found the same sum unfinished
	hang    error                       // the hang that the workers have found, if any
	failure error                       // the link's own failure, if any
}

// externalCause is a cause of an abort that is not the fabric's fault.
type externalCause struct{ error }

func (e externalCause) Unwrap() error { return e.error }

// New adds a fabric to a ring. Release must be called before the ring is closed.
func New(ring *allreduce.Ring, cfg Config) *Ring {
	return &Ring{Ring: ring, cfg: cfg, peers: peers{ring, cfg.Rank, cfg.World}}
}

// Decline reports that a step uses the ring, for a reason that holds for all workers.
func (r *Ring) Decline(reason string) { r.cfg.Declined(reason) }

// Begin reports whether a step uses the fabric, which all workers then do. It must be called after engine.Replica.Begin. If it
// returns true, End must be called.
//
// Only the first call of a generation connects, and uses devices and obstacle. obstacle returns this worker's reason against the fabric,
// or is empty. The reason need not hold for other workers, but must hold for the whole generation.
func (r *Ring) Begin(ctx context.Context, step run.Step, devices []engine.Accelerator, obstacle func() string) (bool, error) {
	if !r.triedToConnect {
		r.triedToConnect = true
		// If any worker cannot use the fabric, connect leaves r.link nil on all. It fails only if the ring fails or the devices hang.
		if err := r.connect(ctx, step, devices, obstacle()); err != nil {
			return false, err
		}
	}
	if r.link == nil {
		return false, nil
	}
	link := r.link
	// The waits for sums take no context, so they end only if the link is aborted.
	r.cancelAbortOnDone = context.AfterFunc(ctx, func() { link.Abort(externalCause{context.Cause(ctx)}) })
	link.Begin()
	r.watch(ctx, step)
	return true, nil
}

// Start queues the sums of the gradients of all weights from the index firstWeight on. Their backward passes must have been launched.
func (r *Ring) Start(firstWeight int) error { return r.link.Start(firstWeight) }

// Lend lets a step use the ring between Begin and Commit, by pausing the status rounds. All workers call it at the same point, and
// use must not wait for a device: while the rounds are paused, none of them can detect a sum that hangs.
func (r *Ring) Lend(ctx context.Context, step run.Step, use func() error) error {
	// Wait for the last status round. false says that this worker reports no divergence, which is left to Commit.
	if _, err := r.join(false); err != nil {
		return err
	}
	if err := use(); err != nil {
		return err
	}
	r.watch(ctx, step)
	return nil
}

// Total returns the counts, bytes and times of the link's sums, including all of the last successful step. It is zero without a link.
func (r *Ring) Total() gpulink.Tally {
	if r.link == nil {
		return gpulink.Tally{}
	}
	return r.link.Total()
}

// Commit waits for the sums of a step, and until all workers have confirmed theirs. lossIsFinite says whether this worker's
// loss is finite. onComputed is called when the devices have finished the backward pass, which may be before the sums end.
// The error is exact.ErrRange on all workers if anything was out of range on one.
func (r *Ring) Commit(lossIsFinite bool, onComputed func()) error {
	err := r.link.Wait(onComputed)
	outOfRange := errors.Is(err, exact.ErrRange)
	if err != nil && !outOfRange {
		return err
	}
	// The last status rounds wait for all workers, and tell each of them whether any has diverged.
	anyDiverged, err := r.join(outOfRange || !lossIsFinite)
	if anyDiverged {
		return exact.ErrRange
	}
	return err
}

// End takes the error of a step, and returns the one to report. A step that fails ends the link. If the link has failed first, the
// step's own error may be a mere consequence.
func (r *Ring) End(err error) error {
	r.cancelAbortOnDone()
	// This ends the status rounds of a step that has failed. After a Commit that succeeded there are none, and it does nothing.
	defer r.abandon()
	if err == nil {
		return nil
	}
	linkErr := r.link.Err() // This is read before Abort, to tell whether the link has failed first.
	r.link.Abort(err)
	if linkErr == nil {
		return err
	}
	// An abort because the step's context has ended is not the fabric's fault. History.Ended reads r.failure, to decide whether later
	// generations give the fabric up.
	broken := &BrokenError{linkErr}
	if !broken.IsConsequence() {
		r.failure = linkErr
	}
	return broken
}

// Release closes the link. An error says that the devices hang.
func (r *Ring) Release() error {
	link := r.link
	r.link = nil
	if link == nil {
		return nil
	}
	return link.Close()
}
