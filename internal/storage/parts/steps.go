package parts

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"maps"
	"os"
	"slices"
	"time"

	"github.com/metrixml/metrix/internal/clock"
)

// This file has what one task does while it runs a job. Its receiver w is that task's state, and embeds the Job. A state s is what one
// listing of the folder (w.look) says: which parts are finished, and which marks there are. The steps 0 to Parts-1 are the parts, and
// the step Parts is the finish.
//
// Parts, Ext, Address and the callbacks Write, Finish, Published and Progress are fields of the Job. w.turn (turn.go) knows the task's
// rank, and chooses its next step. w.plan makes the names of the files. w.base is the manifest that the job replaces, or nil.
// A mark holds a random text (newBeat), and w.startBeating renews it at intervals, so that other tasks see that its task is alive. w.giveUp
// leaves a step to the other tasks. A job is overtaken if another job has published its result first.

// runSteps is the main loop of a task: it does steps, or waits for other tasks. It returns nil once this task has published the
// job.
func (w *work) runSteps(ctx context.Context) error {
	s := w.initial // This is the listing from when the task began.
	// checkFiles refuses a folder that holds the user's unrelated files.
	if err := w.checkFiles(s); err != nil {
		return err
	}
	for {
		if w.Progress != nil {
			w.Progress(w.Parts-s.missing, w.Parts)
		}
		// checkOthers refuses, or warns of, the parts of other jobs in the folder.
		if err := w.checkOthers(s); err != nil {
			return err
		}
		// A task whose finish has failed leaves its error in its mark. All tasks end with that error, instead of repeating the finish.
		if err := w.failureOfFinish(ctx, s); err != nil {
			return err
		}
		var err error
		switch action, step := w.turn.next(s, time.Now()); action {
		case wait:
			err = clock.Sleep(ctx, w.turn.pause())
		case bid: // The task marks the step, and the next listing shows who else has marked it.
			err = w.writeOwnMark(ctx, step, newBeat())
		case withdraw: // An empty mark gives the bid up.
			err = w.writeOwnMark(ctx, step, "")
		case take, proceed: // Both do the step, and take marks it first.
			if step == w.Parts {
				return w.finishJob(ctx)
			}
			needsMark := action == take
			err = w.writePart(ctx, step, needsMark)
			s.setFinished(step) // This only records that the part is finished.
		}
		// A task that is alone needs no new listing, since no other changes the folder.
		if err == nil && !w.turn.Alone() {
			s, err = w.lookAgain(ctx, s)
		}
		if err != nil {
			return err
		}
	}
}

// lookAgain lists the folder as look does, but fails if parts that were finished before are gone. The task would otherwise write
// them again for ever.
func (w *work) lookAgain(ctx context.Context, before *state) (*state, error) {
	s, err := w.look(ctx)
	if err != nil {
		return nil, err
	}
	for part, finished := range before.finished {
		isNoLongerListed := finished && !s.finished[part]
		if !isNoLongerListed {
			continue
		}
		// A network file system may list from its cache, so the part itself is looked up. If it is there, it stays finished.
		if !exists(ctx, w.folder.files, w.plan.partName(part, w.Ext)) {
			deleted := fmt.Errorf("another task or command has deleted parts of %s; repeat this one when no other writes there", w.Address)
			// A task deletes the parts that its finish has refused. The error of that finish is then the better explanation.
			return nil, cmp.Or(w.failureOfFinish(ctx, s), deleted)
		}
		s.setFinished(part)
	}
	return s, nil
}

// writePart writes a part, and marks it first if needsMark is true. It returns nil once the part is there, whichever task has
// written it.
func (w *work) writePart(ctx context.Context, part int, needsMark bool) error {
	err := ctx.Err()
	if err == nil && needsMark {
		err = w.writeOwnMark(ctx, part, newBeat())
	}
	if err != nil {
		return err
	}
	name := w.plan.partName(part, w.Ext)
	start := time.Now()
	// This task must tidy the file itself if another task publishes the job meanwhile.
	w.recentFiles = append(w.recentFiles, name)
	writeCtx, cancel := context.WithCancel(ctx)
	defer cancel()
	// With each heartbeat, the task gives up if another one has delivered the part, or if the job is published or overtaken.
	stopBeats := w.startBeating(ctx, part, func(ctx context.Context) {
		if exists(ctx, w.folder.files, name) || isPublishedOrOvertaken(w.checkPublishable(ctx)) {
			cancel()
		}
	})
	// create makes the part appear whole, and fails if it exists. On a disk, it first fills a file with the name from newDraftName.
	err = w.folder.protocol.create(writeCtx, name, w.plan.newDraftName(), func(f *os.File) error {
		if err := w.Write(writeCtx, part, f); err != nil {
			return err
		}
		w.outcome.Written++
		return nil
	})
	stopBeats()
	// A failure does not matter if another task has delivered the part. Otherwise the part is left to the other tasks.
	if err != nil && !exists(ctx, w.folder.files, name) {
		w.giveUp(ctx, part, err)
		return err
	}
	// The longest time of a part sets how long another task may take before it seems to hang.
	w.turn.longestPart = max(w.turn.longestPart, time.Since(start))
	return nil
}

// finishJob publishes the job, and then deletes the files that are no longer needed (tidy.go). It fails if a new listing lacks a part.
func (w *work) finishJob(ctx context.Context) error {
	s, err := w.look(ctx)
	if err != nil {
		return err
	}
	if s.missing > 0 {
		return w.folder.unfinished(s)
	}
	m := w.outcome.Manifest // This manifest names the job's parts, and is completed here.
	// The other plans that have files now can no longer be published once this one is, so tidy may delete them.
	m.Obsolete = slices.Sorted(maps.Keys(s.otherPlans))
	othersHaveMarks := slices.ContainsFunc(s.marks, func(marked mark) bool { return marked.rank != w.turn.Rank })
	m.Unshared = !othersHaveMarks // Unshared says that this task finishes the job, and has seen no sign of another.
	// The finish has a mark too. Its heartbeat checks nothing, so nothing cancels the finish.
	stopBeats := w.startBeating(ctx, w.Parts, func(context.Context) {})
	err = w.publish(ctx, m)
	stopBeats()
	if err != nil {
		m.Unshared = false
		w.giveUp(ctx, w.Parts, err)
		return err
	}
	w.tidy(ctx, w.folder, m)
	return nil
}

// publish calls Job.Finish, and commits the manifest unless the parts are temporary.
func (w *work) publish(ctx context.Context, m *Manifest) (err error) {
	switch {
	// The job was published before, and has only rewritten parts that somebody removed. Finish is not repeated.
	case w.onlyRepairs():
		m.About = w.base.About // About is the description of the result, which Finish has put there.
	case w.Finish != nil:
		// Finish gets a copy of the folder that refuses its writes once checkPublishable fails, which is when the job is published or overtaken.
		guarded := *w.folder
		guarded.guard = w.checkPublishable
		err = w.Finish(ctx, &guarded, m)
	}
	// A job with the callback Published has temporary parts. Its Finish has published the result elsewhere.
	partsAreTemporary := w.Published != nil
	if err != nil || partsAreTemporary {
		return err
	}
	// A random ID tells this commit from the manifest that it replaces, even if both have the same plan.
	if w.base != nil {
		m.Commit = rand.Text()
	}
	return w.folder.commit(ctx, w.base, m) // This fails with ErrOvertaken if w.base is no longer the folder's manifest.
}
