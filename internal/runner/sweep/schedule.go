package sweep

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/cluster/launch"
	"github.com/metrixml/metrix/internal/devices"
	"github.com/metrixml/metrix/internal/message/usererror"
	"github.com/metrixml/metrix/internal/results/claim"
	"github.com/metrixml/metrix/internal/results/scoring"
)

// schedule trains the runs of a queue in slots, and retires a slot whose GPUs fail. A slot is known by its index in slots. The width
// of a run is the number of slots that it takes. Under a launcher, each task has its own schedule, and all share the runs.
//
// The methods take two contexts. The end of ctx ends the work at once. The context waiting serves all waits, and ends earlier:
// as soon as the user asks to stop.
//
// A run that the queue has handed out must go back to it in one of three ways: record ends it, giveBack returns it for another try, and
// leaveToOther returns it while another process trains it. After an interruption, only its lease is released. An outage is a failure of
// something that all runs need, such as the object store, for which the sweep waits.
type schedule struct {
	Grid         // has Events, Tasks and TryGPU
	queue        *queue
	outageWaiter *outageWaiter
	gpus         machineGPUs // this machine's GPUs
	// widths has the number of slots for the rows whose runs take several.
	widths widths
	// train trains one run with the settings of its slots. Several goroutines call it.
	train func(*assignedRun, launch.Settings) (*scoring.Result, error)

	slots          []launch.Settings // each slot's GPUs (Cards) and cores
	crashes        []int             // number of consecutive crashed runs of each slot; only the slot's run touches its element
	slotsInService atomic.Int64      // number of slots that are not retired
	narrowed       atomic.Bool       // a run has failed on several slots, so every run takes one slot from now on
}

// runOutcome is what a run's goroutine reports when it ends.
type runOutcome struct {
	free []int // the freed slots; none if they are retired, or after an error
	err  error
}

// dispatch is the state of the goroutine that starts the runs: the free slots, and the number of running runs.
type dispatch struct {
	free    []int
	running int
	endings chan runOutcome
	err     error // the first error
}

// await waits until a run has ended, and takes back its slots. A run must be running.
func (d *dispatch) await() {
	e := <-d.endings
	d.running--
	d.free = append(d.free, e.free...)
	d.err = cmp.Or(d.err, e.err)
}

// trainAll trains until no run or no slot is left. A run that fails is recorded in the table, and is no error of trainAll.
func (s *schedule) trainAll(ctx, waiting context.Context, slots []launch.Settings) error {
	s.slots = slots
	s.crashes = make([]int, len(slots))
	s.slotsInService.Store(int64(len(slots)))
	d := &dispatch{endings: make(chan runOutcome)}
	for slot := range slots {
		d.free = append(d.free, slot)
	}
	for more := true; more; {
		more = s.startNext(ctx, waiting, d)
	}
	for d.running > 0 {
		d.await()
	}
	if d.err != nil || s.slotsInService.Load() > 0 {
		return d.err
	}
	// All slots are retired. Other tasks may still train the remaining runs.
	left := s.queue.awaitOthers(waiting) // the number of runs that remain unfinished
	switch {
	case left == 0:
		return nil
	case waiting.Err() != nil:
		return cli.ErrInterrupted
	}
	return fmt.Errorf("no GPU of the sweep works any more, and %d run(s) are left; see nvidia-smi and metrix doctor, and repeat the command to resume", left)
}

// startNext starts a run, or waits for one to end, which may return to the queue. It reports false when there is no more to start.
func (s *schedule) startNext(ctx, waiting context.Context, d *dispatch) bool {
	var r *assignedRun // stays nil if no slot is free, or if the queue has no run left
	if len(d.free) > 0 {
		// The queue is asked again for as long as an outage lasts, up to a limit. The nil says that this work belongs to no row.
		err := s.outageWaiter.do(waiting, nil, func() (err error) {
			r, err = s.queue.next(waiting)
			return err
		})
		if err != nil && waiting.Err() != nil {
			err = cli.ErrInterrupted
		}
		if err != nil {
			d.err = cmp.Or(d.err, err)
			return false
		}
	}
	if r == nil && d.running == 0 {
		return false
	}
	if r == nil {
		d.await()
		return true
	}
	slots := s.takeSlots(d, r)
	d.running++
	go func() { d.endings <- s.trainInSlots(ctx, waiting, r, slots) }()
	return true
}

// takeSlots waits for the slots that a run needs, and removes them from d.free; one slot is already free. It takes fewer if the others
// have been retired, or have GPUs of another model.
func (s *schedule) takeSlots(d *dispatch, r *assignedRun) []int {
	models := s.gpus.modelsOf(s.slots)
	width := s.widths.of(r.row)
	for {
		if s.narrowed.Load() {
			width = 1
		}
		slots := pick(d.free, models, width) // that many slots of one GPU model, or nil
		switch {
		case slots != nil:
			d.free = slices.DeleteFunc(d.free, func(slot int) bool { return slices.Contains(slots, slot) })
			return slots
		case d.running > 0:
			d.await()
		default: // No run is left that could free a slot.
			width--
		}
	}
}

// trainInSlots trains one run in the given slots, and decides what becomes of the run and of the slots.
func (s *schedule) trainInSlots(ctx, waiting context.Context, r *assignedRun, slots []int) runOutcome {
	settings := s.shareOf(slots)
	result, err := s.train(r, settings)
	// The run has not failed if another process has claimed its folder, or if an outage has outlasted the timeout. It returns to the
	// queue. The outage also ends the sweep.
	var claimed *claim.Taken
	switch {
	case errors.As(err, &claimed):
		s.Events.Infof("Run %d is left to %s, which trains it.", r.number, claimed.By)
		s.queue.leaveToOther(r)
		return runOutcome{free: slots}
	case errors.Is(err, errOutage):
		s.queue.giveBack(r)
		return runOutcome{err: err}
	}
	if len(slots) == 1 {
		s.countCrash(slots[0], err)
	}
	if err == nil {
		s.record(ctx, r, result, "")
		return runOutcome{free: slots}
	}

	failure := usererror.Sentence(err)
	isInterrupted := func() bool { return errors.Is(err, cli.ErrInterrupted) || waiting.Err() != nil }
	gpuFault := "" // what is wrong with the slot's GPUs; empty if they are sound, or have not been tried
	if len(slots) == 1 && !isInterrupted() {
		gpuFault = s.faultOfGPUs(waiting, r, settings.Cards, s.crashes[slots[0]])
	}
	switch {
	// An interrupted run is not recorded. The interruption may also have come while the GPUs were tried.
	case isInterrupted():
		r.release()
		return runOutcome{err: cli.ErrInterrupted}
	// Only a failure in one slot says whether the run or the GPU is to blame, so the run is repeated there.
	case len(slots) > 1:
		s.narrowed.Store(true)
		s.Events.Infof("Run %d has stopped on %s, and goes on with one GPU, as all later runs do: %s", r.number, devices.GPUsText(settings.Cards), failure)
		s.queue.giveBack(r)
		return runOutcome{free: slots}
	// The GPUs are to blame, so their slot is retired.
	case gpuFault != "":
		s.slotsInService.Add(-1)
		s.Events.Infof("Run %d has stopped, and waits for another GPU: %s", r.number, failure)
		s.Events.Noticef("the sweep goes on without %s: %s", devices.GPUsText(settings.Cards), gpuFault)
		s.queue.giveBack(r)
		return runOutcome{}
	}
	// The run itself is to blame.
	s.Events.Infof("Run %d failed: %s", r.number, failure)
	s.record(ctx, r, result, failure)
	return runOutcome{free: slots}
}

// shareOf returns the settings of a run that has the GPUs of all the given slots.
func (s *schedule) shareOf(slots []int) launch.Settings {
	first := s.slots[slots[0]]
	if len(slots) == 1 {
		return first
	}
	var cards []int
	for _, slot := range slots {
		cards = append(cards, s.slots[slot].Cards...)
	}
	return first.JoiningGPUs(cards)
}

// record ends a run, and puts its result or its failure into the table. failure is empty for a run that has succeeded.
func (s *schedule) record(ctx context.Context, r *assignedRun, result *scoring.Result, failure string) {
	if err := s.queue.end(ctx, r, result, failure); err != nil {
		s.Events.Noticef("the table could not be stored, which the sweep tries again: %s", usererror.Sentence(err))
	}
}

// countCrash notes how the run of a slot has ended. A crash is any error but a user's error or a run that has failed by itself
// (launch.ErrFailed).
func (s *schedule) countCrash(slot int, err error) {
	if err == nil || errors.Is(err, launch.ErrFailed) || usererror.Is(err) {
		s.crashes[slot] = 0
	} else {
		s.crashes[slot]++
	}
}

// faultOfGPUs says what is wrong with the GPUs on which a run has failed, or returns "" if the run is to blame. A GPU may pass TryGPU
// and fail under load, so two crashes in a row count as its fault, too. The last slot is retired only if TryGPU fails.
// cards are the numbers of the slot's GPUs, and crashes its count of consecutive crashes, with this one.
func (s *schedule) faultOfGPUs(ctx context.Context, r *assignedRun, cards []int, crashes int) string {
	for _, gpu := range cards {
		if err := s.TryGPU(ctx, r.Recipe.Engine.Precision, gpu); err != nil {
			return usererror.Sentence(err)
		}
	}
	isLastSlot := s.slotsInService.Load() == 1 && s.Tasks.Size <= 1 // Other tasks would have further slots.
	if isLastSlot || len(cards) == 0 {
		return ""
	}
	switch {
	case slices.ContainsFunc(cards, s.gpus.isBusy):
		return "another process has taken too much GPU memory there"
	case crashes >= 2:
		return "two runs in a row have crashed there"
	}
	return ""
}
