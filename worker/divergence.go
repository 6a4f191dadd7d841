package worker

import (
	"context"
	"errors"
	"fmt"
)

// All workers hold the same state, to the last bit, unless memory, a processor or a GPU is faulty. They compare checksums every
// compareEvery steps, and before every evaluation and checkpoint. If the states differ, no worker can be trusted since the last
// comparison, because the faulty worker's gradients are part of every all-reduce. So all workers return to the last checkpoint and
// repeat the steps since. A worker that differs from the majority is known to be the faulty one: it leaves and joins again, and
// stops when that has happened to it too often.

// compareEvery is the most steps between two comparisons.
const compareEvery = 500

// mostFaults is how often a worker may have been wrong before it stops.
const mostFaults = 3

var (
	errStatesDiffer = errors.New("the weights of the workers differed")
	errOutvoted     = errors.New("its weights were not those of the other workers; its memory, processor or GPU may be faulty")
)

// comparisonDue reports whether the timetable has the workers compare their states.
func (t *trainer) comparisonDue() bool {
	return t.step%compareEvery == 0 || t.times.saves(t.step) || t.evaluationDue()
}

// compare compares the states of all workers.
func (t *trainer) compare(ctx context.Context, g *generation) error {
	all, err := t.exchangeGreetings(ctx, g, "comparison of the states")
	if err != nil {
		return err
	}
	err = t.checkAlike(ctx, all, g, int(g.Rank))
	g.comparedStep = t.step
	if errors.Is(err, errOutvoted) {
		t.report() // The heartbeats then tell the coordinator of faultSuspicion.
	}
	return err
}

// checkAlike compares the states of the ranks that have done as many steps as referenceRank. If they differ, it discards this state, so
// that the next generation loads the last checkpoint, and returns the error that ends this generation. greetings has each
// rank's step and checksum. A group is the ranks with the same checksum.
func (s *state) checkAlike(ctx context.Context, greetings []greeting, g *generation, referenceRank int) error {
	step := greetings[referenceRank].Step
	ranksWithChecksum := map[stateChecksum]int{}
	ranksAtStep, largestGroupSize := 0, 0
	for _, other := range greetings {
		if other.Step == step {
			ranksAtStep++
			ranksWithChecksum[other.stateChecksum]++
			largestGroupSize = max(largestGroupSize, ranksWithChecksum[other.stateChecksum])
		}
	}
	if len(ranksWithChecksum) == 1 {
		return nil
	}
	s.log.Error("the weights of the workers differ; they repeat the steps since the last checkpoint", "step", step, "workers", ranksAtStep, "alike", largestGroupSize)
	ownGroupSize := ranksWithChecksum[greetings[g.Rank].stateChecksum] // A stateChecksum includes the step, so this is 0 at another step.
	s.forget()
	// All ranks must know of the difference before the first one leaves the ring, or a rank could continue from the wrong state. An
	// error from the barrier means that other ranks know, and have left.
	_ = g.ring.Barrier(ctx, 0, "return to the last checkpoint")

	hasMajority := 2*largestGroupSize > ranksAtStep
	isAtOtherStep := ownGroupSize == 0
	isInMajority := hasMajority && ownGroupSize == largestGroupSize
	if isAtOtherStep || isInMajority {
		return errStatesDiffer
	}
	s.faults++
	if s.faults == mostFaults {
		return fmt.Errorf("the weights of this worker differed %d times from those of others: test the memory, the processor and the GPU of this machine", s.faults)
	}
	// Without a majority nobody is named, but each worker has counted a fault.
	if !hasMajority {
		return errStatesDiffer
	}
	s.faultSuspicion = errOutvoted.Error()
	return errOutvoted
}
