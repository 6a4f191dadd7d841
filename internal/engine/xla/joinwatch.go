package xla

import (
	"fmt"
	"log/slog"
	"time"

	"github.com/metrixml/metrix/internal/engine/gpulink"
	"github.com/metrixml/metrix/internal/engine/multidevice"
	"github.com/metrixml/metrix/internal/engine/nccl"
	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/message/progress"
)

// A worker with several GPUs checks that they can sum and copy among themselves. On a faulty machine the check can hang, so this
// file limits each of its waits. The check goes through the phases below, and NCCL is the library that sums among the GPUs.

// checkPhase is what the check of a worker's devices waits for.
type checkPhase string

const (
	compilation checkPhase = "the compilation of the first sum among the GPUs"
	startOfNCCL checkPhase = "NCCL's start"
	firstSum    checkPhase = "the first sum among the GPUs"
	peerCopies  checkPhase = "the first copy between the GPUs"
)

const (
	// usualTimeout is the timeout of an engine that was not given the worker's timeout.
	usualTimeout = 10 * time.Minute
	// leastCompilation is the time that the compiler gets, however short the timeout is.
	leastCompilation = time.Minute
	// stopGrace is how long a wait may last in a worker that was asked to stop.
	stopGrace = 3 * time.Second
)

// patience has the timeout and the stop channel that bound the waits in the check of a worker's devices.
type patience struct {
	timeout time.Duration   // 0 is no limit
	stop    <-chan struct{} // closed when the worker is asked to stop; may be nil
}

// SetPatience gives the check of several devices a worker's --timeout, and the channel that stops the worker. It must be called
// before Open.
func (c *client) SetPatience(timeout time.Duration, stop <-chan struct{}) {
	c.patience = patience{timeout, stop}
}

// limit is how long a wait may last, or 0 for no limit. NCCL's start and the compilation can be slow on a healthy machine, so they get
// the worker's timeout, and the compilation at least leastCompilation. Sums and copies are quick unless they hang, so they never get
// more than gpulink.HangLimit, even without a timeout.
func (p patience) limit(phase checkPhase) time.Duration {
	switch phase {
	case startOfNCCL:
		return p.timeout
	case compilation:
		if p.timeout == 0 {
			return 0
		}
		return max(p.timeout, leastCompilation)
	default:
		if p.timeout == 0 {
			return gpulink.HangLimit
		}
		return min(p.timeout, gpulink.HangLimit)
	}
}

// watch runs check on another goroutine, and returns its error. check begins in the phase compilation, and calls enter with each
// further phase. If a phase lasts too long, or the worker is stopped, watch returns a hang. It then leaves check running, since
// nothing can interrupt a call into the plugin.
//
// watch counts ticks instead of reading the clock, so the time during which the process is suspended does not count. It also logs
// progress. The process that supervises the worker would otherwise take it for hung, and kill it before it can name the cause.
func (p patience) watch(check func(enter func(checkPhase)) error) error {
	entered := make(chan checkPhase)
	ended := make(chan error, 1)
	abandoned := make(chan struct{}) // keeps enter from blocking after watch has returned
	defer close(abandoned)
	go func() {
		ended <- check(func(next checkPhase) {
			select {
			case entered <- next:
			case <-abandoned:
			}
		})
	}()
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	logProgress := progress.Log(slog.Default())
	phase := compilation
	var waited, elapsed time.Duration // the times since the phase began, and since the check began
	for {
		select {
		case err := <-ended:
			return err
		case phase = <-entered:
			waited = 0
			tick.Reset(time.Second)
			continue
		case <-tick.C:
		}
		waited += time.Second
		elapsed += time.Second
		if limit := p.limit(phase); limit > 0 && waited >= limit {
			return overdueError(phase, limit)
		}
		if waited >= stopGrace && p.stopped() {
			return hang{fmt.Errorf("the worker was stopped while it waited for %s", phase)}
		}
		// The log reads as 0 of 1 checks done, followed by the phase.
		logProgress(progress.Status{What: "checks of the GPUs done, waiting for " + string(phase), Total: 1, Elapsed: elapsed})
	}
}

// stopped reports whether the worker has been asked to stop.
func (p patience) stopped() bool {
	select {
	case <-p.stop:
		return true
	default:
		return false
	}
}

// hang is an error that keeps its own message, and also matches multidevice.ErrHung. That tells the caller that a call is still running
// on the devices, so they cannot even be closed, and the process must end.
type hang struct{ error }

func (h hang) Unwrap() []error { return []error{h.error, multidevice.ErrHung} }

// overdueError returns the error of a wait that has reached its limit. Mark adds a code for programs, and leaves the message as it is.
func overdueError(phase checkPhase, limit time.Duration) error {
	if phase == firstSum || phase == peerCopies {
		return hang{event.SumHung.Mark(fmt.Errorf("%s has hung for %v. %s", phase, limit, peerAdvice()))}
	}
	const advice = "raise --timeout, or set NCCL_DEBUG=INFO to see in the worker's log where NCCL's start waits"
	return hang{event.TimedOut.Mark(fmt.Errorf("%s has not ended within %v (--timeout); %s", phase, limit, advice))}
}

// peerAdvice names the usual cause of wrong or hanging transfers between GPUs, and the remedies that are left. ACS (Access
// Control Services) and an IOMMU can both break direct, peer-to-peer transfers. nccl.WithoutP2P is the setting that avoids them.
func peerAdvice() string {
	const cause = "The usual cause is PCIe's ACS or an IOMMU between the GPUs: "
	if nccl.P2PDisabled() {
		return cause + nccl.WithoutP2P + " has not helped, so turn both off in the BIOS, or give each GPU its own worker with --workers in place of --devices"
	}
	return cause + "set " + nccl.WithoutP2P + ", or turn both off in the BIOS"
}
