package worker

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/eval/evaluate"
	"github.com/metrixml/metrix/internal/eval/split"
	phase "github.com/metrixml/metrix/internal/message/progress"
	"github.com/metrixml/metrix/internal/results/outbox"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/train/method"
)

// finish ends a run that has done its last step. Rank 0 writes the result and tells the coordinator. The other ranks wait for that, so
// that no worker is reported missing meanwhile. If rank 0 dies first, the next generation has another rank 0. The result counts even
// if no coordinator is left to be told.
func (t *trainer) finish(ctx context.Context, g *generation) error {
	t.enter(phase.Writing)
	// t.settle queues some writes, and returns on all ranks when rank 0 has done them and all earlier ones. Delivery is its check that
	// the best model can be loaded.
	if err := t.settle(ctx, g, outbox.Delivery); err != nil {
		return err
	}
	if err := t.test(ctx, g); err != nil {
		return err
	}
	t.enter(phase.Writing) // The test has entered a phase of its own.
	if g.Rank == 0 {
		if err := t.analyse(ctx); err != nil { // This is the error analysis for the report.
			return err
		}
	}
	t.out.box.Add(outbox.Scores)
	if err := t.settle(ctx, g, outbox.Result); err != nil {
		return err
	}
	if g.Rank != 0 {
		return t.awaitResult(ctx, g)
	}
	if t.cfg.OnResult != nil {
		t.cfg.OnResult()
	}
	// What remains is rank 0's alone: the last update of the dashboard, removing the features that were saved for a resume, and
	// sending the queued notes before the coordinator is told that the run is over.
	t.loadEarlierHistory()
	t.shown.publishHistory()
	t.training.DeleteSavedFeatures(ctx)
	t.out.notes.settle(lastNotes)
	replyCtx, cancel := context.WithTimeout(ctx, t.cfg.patience.finishReply)
	defer cancel()
	err := t.cfg.Coordinator.Finish(replyCtx, t.cfg.Run, t.step)
	if err != nil {
		// A refusal or the end of ctx is an error. If no coordinator has answered in time, that is only a warning.
		var refusal *api.Error
		if ctx.Err() != nil || errors.As(err, &refusal) {
			return fmt.Errorf("telling the coordinator that the run is finished: %w", err)
		}
		t.log.Warn("the result is written, but no coordinator answers: they list the run as active until a worker joins it again", "error", err)
	}
	t.finished = true
	return nil
}

// test scores the best model on the test split, if the run has a test stage, and keeps the outcome in t.findings.
func (t *trainer) test(ctx context.Context, g *generation) error {
	if !split.HasStage(split.TestStage, t.cfg.Recipe, t.training.Plan) {
		return nil
	}
	if t.training.Plan.IsTestSeen() {
		t.findings = &evaluate.Findings{Validated: t.cfg.Data.HeldOut, Before: t.seenBefore}
		return nil
	}
	t.enter(phase.Test)
	ctx = phase.With(ctx, t.showPhases())
	f, err := t.method.Test(ctx, t.group(g), t.best, func(f *evaluate.Findings, test method.Embedded) error {
		return t.examineTest(ctx, g, f, test)
	})
	if err != nil {
		return fmt.Errorf("test: %w", err)
	}
	if g.Rank == 0 {
		t.noteHashes() // The stored split gets the hashes of the images.
		t.showTest(f.Scores)
	}
	f.Before = t.seenBefore // This is the data that the initial model has seen in earlier training.
	t.findings = f
	return nil
}

// awaitResult waits for the plan that ends the run, or, without coordinators, for the result in the output folder.
func (t *trainer) awaitResult(ctx context.Context, g *generation) error {
	waiting, stop := context.WithCancel(ctx)
	var polling sync.WaitGroup
	polling.Go(func() {
		ticker := time.NewTicker(t.cfg.patience.result)
		defer ticker.Stop()
		for {
			select {
			case <-waiting.Done():
				return
			case <-ticker.C:
				if t.resultIsWritten() {
					stop()
				}
			}
		}
	})
	// Rank 0 never enters this barrier, so it lasts until the generation ends, the ring breaks, or the result is found.
	err := g.ring.Barrier(waiting, t.step, "the end of the run")
	found := waiting.Err() != nil && ctx.Err() == nil // Up to here, only the polling goroutine calls stop.
	stop()
	polling.Wait()
	if found {
		t.finished = true
		return nil
	}
	return err
}

// resultIsWritten reports whether the output folder has the result of this run's last step.
func (t *trainer) resultIsWritten() bool {
	r, err := rundir.ReadResult(t.cfg.Out)
	return err == nil && r.Ended() && r.Run == t.cfg.Run && r.Steps == t.step && r.ParameterHash == t.parameterHash()
}
