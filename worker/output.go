package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/results/history"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/results/tfevents"
)

// output is what is due in the output folder, and how it gets there. A full disk, or one that is gone, does not end a run: rank 0
// sounds the alarm, trains on and tries again.
type output struct {
	*state
	writes  bool      // this worker was rank 0 of the last generation that began
	writer  string    // the worker that was rank 0 of the last generation
	current bool      // the run has not gone on without this worker since
	wanted  bool      // a checkpoint, as soon as the workers have compared their states
	askedAt time.Time // when it last asked for a generation in which they do
	savedAt time.Time // when this worker last wrote one, or was not the one to write

	lines       rundir.Lines // of the step log; the journal knows which it has
	bestNetwork *snapshot
	checkpoint  bool           // of the state at hand, or soon of a later one
	evaluation  *Evaluation    // the last one
	result      func() *Result // of the run, once it is over
	neighbours  *history.Neighbours
	analysis    *history.Analysis
	queries     map[string]*scoring.Queries // by the name of their file
	events      []byte                      // for TensorBoard
	eventFile   *tfevents.File
	saved       *api.Checkpoint // the coordinators are to hear of it
	notes       *notes

	saving *saving   // nil unless something is being written, or its outcome has not been taken
	copied []float32 // the memory of a checkpoint that is being written; each uses it again

	fault   string        // why the folder cannot be written; empty if it can
	since   time.Time     // it cannot
	pause   time.Duration // before the next try
	next    time.Time     // when that is
	given   int           // how often this worker has let another one write since it last could
	changed func()        // is called when fault has changed

	begin func(what string, total int) (add func(n int)) // see trainer.beginWriting
}

// The pause between two tries doubles from the first to the last.
const (
	firstPause = 100 * time.Millisecond
	lastPause  = 30 * time.Second
)

// keepQueries makes a file of per-query scores due.
func (o *output) keepQueries(name string, q *scoring.Queries) {
	if o.queries == nil {
		o.queries = map[string]*scoring.Queries{}
	}
	o.queries[name] = q
}

// keepComparedQueries keeps the per-query scores of the last evaluation beyond the next one, if they are the test scores of the
// initial or the best model. Comparisons pair these.
func (o *output) keepComparedQueries(e *Evaluation, best bool) {
	q := o.queries[rundir.EvaluatedQueries]
	if q == nil || e.Images != scoring.OnTest {
		return
	}
	if e.Step == 0 {
		o.keepQueries(rundir.InitialQueries, q)
	} else if best {
		o.keepQueries(rundir.TestedQueries, q)
	}
}

// urgent reports whether something is due that others wait for.
func (o *output) urgent() bool { return o.bestNetwork != nil || o.checkpoint || o.result != nil }

// beginLog makes the step log end where the run is: with the last step, also if another rank did that one.
func (o *output) beginLog(ctx context.Context, g *generation) error {
	if o.last.Loss != nil && o.last.Step == o.step && !o.lines.Has(o.step) {
		if err := o.lines.Add(o.last); err != nil {
			return err
		}
	}
	if g.Rank != 0 {
		return nil
	}
	o.events = append(o.events, tfevents.Begin(int64(o.step)+1)...)
	// Workers of earlier releases join without the earlier lines, so an object store must get them before the next step. The upload
	// begins only after a due checkpoint is written, which is why that is not left to the background here.
	err := o.attempt(ctx, g, o.cfg.Kept != nil)
	if n := g.journal.Damaged; n > 0 {
		o.log.Warn("lines of the step log are damaged: their records are lost, and nothing else", "lines", n, "log", rundir.JournalFile(o.cfg.Out))
	}
	return err
}

// yield asks that another worker become rank 0 if this one has been unable to write for too long. It then joins again, behind the others; if
// none can write, they take turns ever more slowly. Training continues until the coordinator answers, whose log may be on the same full disk.
func (o *output) yield(current context.Context, g *generation) {
	if o.fault == "" || g.Place == nil || g.World == 1 || time.Since(o.since) < o.cfg.patience.writes<<min(o.given, 10) {
		return
	}
	o.given++
	reason := o.fault + "; another worker takes over"
	o.notes.add("request for another rank 0", func(ctx context.Context) error {
		if current.Err() != nil {
			return nil
		}
		return o.cfg.Coordinator.Leave(ctx, o.cfg.Run, o.cfg.Name, reason)
	})
}

// deliver writes what is due, unless the folder could not be written a moment ago. The best model and checkpoints follow in the background.
// An error says that this worker is not to write, cannot get at its own state, or cannot deliver the best model; any other is a fault, which the alarm tells.
func (o *output) deliver(ctx context.Context, g *generation) error { return o.attempt(ctx, g, false) }

// attempt is deliver, which may also wait for the best model and the checkpoint. While there is a fault it always does, to learn whether that is over.
func (o *output) attempt(ctx context.Context, g *generation, wait bool) error {
	o.yield(ctx, g)
	if o.fault != "" && time.Now().Before(o.next) {
		return nil
	}
	wait = wait || o.fault != ""
	var err error
	if o.saving != nil && (wait || o.urgent() || o.savingIsOver()) {
		err = o.endSaving()
	}
	if err == nil && !o.cfg.folder.Copying() {
		if o.checkpoint || o.bestNetwork != nil {
			if _, err := o.steps.State(); err != nil {
				return err
			}
		}
		urgent := o.urgent()
		err = o.writeDue(g, wait)
		if err == nil && o.saving == nil {
			o.cfg.folder.Copy(urgent)
		}
	}
	if err == nil {
		err = o.cfg.folder.Copied()
	}
	switch {
	case errors.Is(err, rundir.ErrCopying):
		return nil
	case errors.Is(err, rundir.ErrReplaced), errors.Is(err, rundir.ErrBestLost):
		return err
	case err == nil:
		o.commit()
	}
	o.alarm(err)
	return nil
}

// endSaving waits for what is being written in the background, and passes it on: to the object store if there is one, and otherwise
// to the coordinators.
func (o *output) endSaving() error {
	if err := o.awaitSaving(); err != nil {
		return err
	}
	o.cfg.folder.Copy(true)
	if !o.cfg.folder.Copying() {
		o.commit()
	}
	return nil
}

// commit tells the coordinators of the last checkpoint, once.
func (o *output) commit() {
	if o.saved == nil {
		return
	}
	saved := *o.saved
	o.notes.add("checkpoint", func(ctx context.Context) error { return o.cfg.Coordinator.Commit(ctx, o.cfg.Run, saved) })
	o.saved = nil
}

// endGeneration waits for what is being written: only one worker at a time may write, and the next generation may have another rank 0.
func (o *output) endGeneration() {
	if o.saving == nil {
		return
	}
	if err := o.endSaving(); err != nil {
		o.alarm(err)
	}
}

// delivered reports whether everything is written.
func (o *output) delivered() bool { return o.fault == "" && !o.urgent() && !o.cfg.folder.Copying() }

// insist delivers until everything is written.
func (o *output) insist(ctx context.Context, g *generation) error {
	for {
		if err := o.attempt(ctx, g, true); err != nil || o.delivered() {
			return err
		}
		select {
		case <-time.After(max(firstPause, time.Until(o.next))):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// handInTime is how long a worker that was asked to stop waits for an output folder that takes nothing.
const handInTime = 20 * time.Second

// handIn writes everything that is due, and the state at hand, before this worker leaves. Of several that were not rank 0, one does.
func (o *output) handIn(ctx context.Context) error {
	limit := handInTime
	if o.fault != "" { // unlikely to end just now
		limit, o.pause, o.next = handInTime/4, 0, time.Now()
	}
	ctx = context.WithoutCancel(ctx)
	deadline := time.Now().Add(limit)
	reserving, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	first, release := o.cfg.folder.Reserve(reserving, int64(o.step))
	defer release()
	if !first && !o.writes {
		return nil
	}
	if !o.writes && o.lacksBest() {
		return fmt.Errorf("a checkpoint would name the best model of step %d, which has not reached the output folder", o.best.BestAt)
	}
	g := &generation{journal: o.cfg.folder.Journal()}
	o.checkpoint = true
	err := errors.Join(o.insistWhileMoving(ctx, g, deadline), g.journal.Close())
	o.notes.settle(lastNotes) // who continues the run must know of it
	return err
}

// insistWhileMoving is insist with a deadline, against which the time of writing or uploading a checkpoint does not count. What
// fails after the deadline is not tried again.
func (o *output) insistWhileMoving(ctx context.Context, g *generation, deadline time.Time) error {
	for idle := time.Until(deadline); idle > 0; {
		if err := o.attempt(ctx, g, true); err != nil || o.delivered() {
			return err
		}
		if o.fault != "" && !o.cfg.folder.Copying() && time.Now().After(deadline) {
			break
		}
		time.Sleep(firstPause)
		if !o.cfg.folder.Uploading() {
			idle -= firstPause
		}
	}
	return errors.New(cmp.Or(o.fault, "the output folder does not answer"))
}

// handLogIn writes what is due before a rank 0 leaves for a while: a newcomer of an earlier release who takes its place has its state, but not its lines.
// The others wait meanwhile, so it does not try for long.
func (o *output) handLogIn(ctx context.Context) error {
	if !o.writes || o.step == 0 || o.cfg.Kept == nil { // on a disk, each line is written at once
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	g := &generation{journal: o.cfg.folder.Journal()}
	return errors.Join(o.insist(ctx, g), g.journal.Close())
}

// alarm tells everybody who may look that the output folder cannot be written, and why, or that it can again.
func (o *output) alarm(err error) {
	folder := o.cfg.folder.Address(o.cfg.Out)
	switch {
	case err != nil:
		if o.fault == "" {
			o.since = time.Now()
		}
		o.pause = min(max(2*o.pause, firstPause), lastPause)
		o.next = time.Now().Add(o.pause)
		o.fault = fmt.Sprintf("the output folder %s cannot be written: %v", folder, err)
		o.log.Error("the output folder cannot be written: free space there or mount it again; training continues, and the output is kept in memory until then",
			"folder", folder, "step", o.step, "next try in", o.pause, "error", err)
	case o.fault != "":
		o.fault, o.pause, o.given = "", 0, 0
		o.log.Info("the output folder can be written again, and everything kept in memory has been written", "folder", folder, "step", o.step)
	default:
		return
	}
	o.changed()
}
