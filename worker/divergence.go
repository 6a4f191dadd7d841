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
	errDiffer = errors.New("the weights of the workers differed")
	errOdd    = errors.New("its weights were not those of the other workers; its memory, processor or GPU may be faulty")
)

// comparisonDue reports whether the timetable has the workers compare their states.
func (t *trainer) comparisonDue() bool {
	return t.step%compareEvery == 0 || t.times.saves(t.step) || t.evaluationDue()
}

// compare compares the states of all workers.
func (t *trainer) compare(ctx context.Context, g *generation) error {
	all, err := t.introduce(ctx, g, "comparison of the states")
	if err != nil {
		return err
	}
	err = t.checkAlike(ctx, all, g, int(g.Rank))
	g.compared = t.step
	if errors.Is(err, errOdd) {
		t.report()
	}
	return err
}

// checkAlike compares the states of the ranks that have done as many steps as the rank as. If they differ, it discards this state, so
// that the next generation loads the last checkpoint, and returns the error that ends this generation.
func (s *state) checkAlike(ctx context.Context, greetings []greeting, g *generation, as int) error {
	// alike counts the ranks by their checksum. total is the number of ranks at that step, and largest is the size of the largest group.
	step, total, largest := greetings[as].Step, 0, 0
	alike := map[stateChecksum]int{}
	for _, other := range greetings {
		if other.Step == step {
			alike[other.stateChecksum]++
			total, largest = total+1, max(largest, alike[other.stateChecksum])
		}
	}
	if len(alike) == 1 {
		return nil
	}
	s.log.Error("the weights of the workers differ; they repeat the steps since the last checkpoint", "step", step, "workers", total, "alike", largest)
	mine := alike[greetings[g.Rank].stateChecksum]
	s.forget()
	// All ranks must know of the difference before the first one leaves the ring, or a rank could continue from the wrong state. An
	// error from the barrier means that other ranks know, and have left.
	_ = g.ring.Barrier(ctx, 0, "return to the last checkpoint")
	// This worker is not to blame if it belongs to a strict majority, or if its state is of another step (mine is 0).
	if mine == 0 || mine == largest && 2*largest > total {
		return errDiffer
	}
	if s.faults++; s.faults == mostFaults {
		return fmt.Errorf("the weights of this worker differed %d times from those of others: test the memory, the processor and the GPU of this machine", s.faults)
	}
	// If a majority agrees, this worker is the faulty one. Without a majority nobody is named, but each worker has counted a fault.
	if 2*largest > total {
		s.doubt = errOdd.Error()
		return errOdd
	}
	return errDiffer
}
