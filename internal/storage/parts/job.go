package parts

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"
)

// Job describes how to write a result in parts. All its tasks must give the same ID, Parts and Ext.
type Job struct {
	Address string // Address is the path or the bucket address of the result's folder.
	ID      string // ID must cover all that decides the content of the parts: the model, the options and the data.
	Parts   int    // Parts is the number of parts, from 1 to MaxParts.
	Ext     string // Ext is the extension of the parts: a dot, and lower-case letters or digits.

	// Write writes one part. It may seek, and must not close the file. Its context ends if another task delivers the part.
	Write func(ctx context.Context, part int, f *os.File) error
	// Finish, if not nil, is called when all parts are there, before the manifest is written. It may set Manifest.About, and write the
	// files that Beside names. One task calls it, and another only if that one seems dead. The tasks that wait get its error as text.
	Finish func(ctx context.Context, f *Folder, m *Manifest) error
	Beside []string // Beside names the files that Finish writes into the folder, beside the parts.

	// Published, if not nil, makes the parts temporary. Finish then publishes the result elsewhere, and the folder gets no manifest.
	// Published reports whether a task has published the result. Its error is an ErrOvertaken if another result has appeared there.
	Published func(context.Context) (bool, error)

	Replaces  *Manifest // Replaces is the result that the job may replace, or nil.
	Anew      bool      // Anew makes the job replace that result even if it has the same ID.
	Supersede bool      // Supersede accepts unfinished parts of other jobs in the folder, and deletes them at the end.

	Progress func(finished, total int)        // Progress, if not nil, gets the number of parts that all tasks have finished.
	Note     func(format string, args ...any) // Note, if not nil, gets the messages for the user.
	Patience time.Duration                    // Patience is how long to wait for other tasks to begin their parts; 0 means 5 s.
}

// These are the errors of a job that meets a job with another ID. The caller adds the remedy.
var (
	ErrOther     = errors.New("holds parts of another model, of other options or of data that has changed")
	ErrOvertaken = errors.New("was written meanwhile by a task or command with another model, other options or other data")
)

// Outcome says what one task has done for a complete result.
type Outcome struct {
	Manifest *Manifest // names the parts of the result
	Written  int       // parts that this task has written
}

// work is the state of one task while it runs a job. Three identifiers occur in this file:
//
//   - The job's hash (Job.hash) covers Job.ID and Ext. A manifest stores it as Job.
//   - The plan's hash is in the names of the files. It is the job's hash, combined with the base if there is one. A manifest stores it as ID.
//   - A manifest's Commit is random, and is set if the manifest has replaced another. Manifest.Same compares ID and Commit.
//
// A state is what one listing of the folder shows. missing counts this plan's unfinished parts, and otherPlans the finished parts of
// every other plan, by its hash. unrelated names the files that belong to no plan.
type work struct {
	Job
	turn    *turn // turn chooses which step this task does next.
	plan    plan  // plan has the hash and the number of parts, which are in the names of the files.
	folder  *Folder
	base    *Manifest // base is the manifest that must still be current when the job is published, or nil for none.
	initial *state    // initial is the state of the folder when the task began.
	outcome Outcome

	recentFiles []string // the files that the task has written since it last found the job unpublished; see leave
	warned      bool     // warned says that the user was warned of a running job with another ID.
}

// hash identifies the job, whatever result it replaces.
func (j Job) hash() string { return hashOf(j.Ext + " " + j.ID) }

func (j Job) note(format string, args ...any) {
	if j.Note != nil {
		j.Note(format, args...)
	}
}

// Do writes parts until the result is published. If the other tasks have died, start later or write to another folder, it writes their
// parts too.
func (j Job) Do(ctx context.Context, t Task) (Outcome, error) {
	w := &work{Job: j, plan: plan{j.hash(), j.Parts}, turn: newTurn(t, cmp.Or(j.Patience, defaultPatience), time.Now())}
	// If the name of a part cannot be parsed back, Parts or Ext is invalid.
	if _, ok := parseEntry(w.plan.partName(0, j.Ext)); !ok {
		return Outcome{}, fmt.Errorf("%s cannot have %d parts of the kind %q; the limit is %d", j.Address, j.Parts, j.Ext, MaxParts)
	}
	if t.Rank < 0 || t.Count < 0 && t.Count != Unknown {
		return Outcome{}, fmt.Errorf("there is no task %d of %d", t.Rank, t.Count)
	}
	folder, err := Open(ctx, j.Address)
	if err != nil {
		return Outcome{}, err
	}
	defer folder.Close()
	w.folder = folder
	if err := w.choosePlan(ctx); err != nil {
		return Outcome{}, err
	}
	w.initial, err = w.look(ctx)
	if err == nil {
		wasComplete := w.onlyRepairs() && w.initial.missing == 0
		if !wasComplete {
			err = w.runSteps(ctx) // This is the main loop, which writes parts and then publishes the result.
		} else if t.Rank == 0 {
			j.Tidy(ctx) // Only the cleanup may be left, which task 0 repeats.
		}
	}
	// The error may be errPublished, which leave turns into success.
	if err != nil {
		err = w.leave(ctx, err)
	}
	return w.outcome, err
}

// choosePlan decides the base, and with it the names of the parts, which it lists in the outcome's manifest. Without a base, the plan
// keeps the job's hash.
func (w *work) choosePlan(ctx context.Context) (err error) {
	if w.Published == nil { // With Published, the folder has no manifest, and so no base.
		w.base, err = w.folder.Current(ctx)
		if err != nil {
			return err
		}
	}
	if w.base != nil {
		if err := w.adaptPlanToBase(); err != nil {
			return err
		}
	}
	m := &Manifest{Format: manifestFormat, ID: w.plan.hash, Job: w.hash()}
	for i := range w.Parts {
		m.Parts = append(m.Parts, w.plan.partName(i, w.Ext))
	}
	w.outcome.Manifest = m
	return nil
}

// adaptPlanToBase changes the plan for a folder that already has a result. If that is this job's result, the task takes its plan,
// unless it must write anew. Any other result must be the one in Replaces; the plan's hash then covers that base.
func (w *work) adaptPlanToBase() error {
	mayReplaceBase := w.base.Same(w.Replaces)
	writesAnew := mayReplaceBase && w.Anew
	if w.base.isOf(w.Job) && !writesAnew {
		w.plan = w.base.plan()
		return nil
	}
	if !mayReplaceBase {
		return fmt.Errorf("%s %w", w.Address, ErrOvertaken)
	}
	// A base without Job was written by an earlier release, which named the parts of an update by the job's hash alone. This job may
	// have to continue such an update, so it keeps that hash. The exception is a base that has this very hash, and is written anew.
	keepsJobHash := w.base.Job == "" && w.base.ID != w.plan.hash
	if !keepsJobHash {
		w.plan.hash = hashOf(w.plan.hash + w.base.ID + w.base.Commit)
	}
	return nil
}

// onlyRepairs reports whether the job was published before the task began. The task then writes only parts that somebody has removed.
func (w *work) onlyRepairs() bool { return w.base != nil && w.base.plan() == w.plan }

// errPublished ends the work of a task once another has published the job.
var errPublished = errors.New("another task has published the result")

// checkPublishable returns nil while the job can be published, errPublished once it is, and an ErrOvertaken if another job has won.
func (w *work) checkPublishable(ctx context.Context) error {
	if w.Published != nil {
		published, err := w.Published(ctx)
		if published {
			return errPublished
		}
		return err
	}
	m, err := w.folder.reread(ctx, w.base) // m is the present manifest, or nil. It is downloaded only if it has changed.
	switch {
	case err != nil:
		return err
	case m.Same(w.base):
		return nil
	case m != nil && m.isOf(w.Job):
		return errPublished
	}
	return fmt.Errorf("%s %w", w.Address, ErrOvertaken)
}

// isPublishedOrOvertaken reports whether an error says that this task can no longer publish the job.
func isPublishedOrOvertaken(err error) bool {
	return errors.Is(err, errPublished) || errors.Is(err, ErrOvertaken)
}

// leave cleans up after a task that has not published the job itself, and returns its error. Whatever has failed, the error is nil
// if another task has published the job.
func (w *work) leave(ctx context.Context, failure error) error {
	status := failure
	if !errors.Is(failure, errPublished) {
		status = w.checkPublishable(ctx)
	}
	if !isPublishedOrOvertaken(status) {
		return failure
	}
	// The task that has published may have cleaned up before this task's recentFiles appeared, so this task deletes the obsolete ones.
	w.tidyRecent(ctx)
	if errors.Is(status, errPublished) {
		return nil
	}
	return status
}

// look lists the folder of a job that can still be published. checkPublishable runs after the listing. If it passes, nothing had
// been published when the listing was made, so the listing shows neither a cleanup nor a later job that replaces this one.
func (w *work) look(ctx context.Context) (*state, error) {
	start := time.Now()
	files, err := w.folder.files.List(ctx, "")
	if err != nil {
		return nil, err
	}
	if err := w.checkPublishable(ctx); err != nil {
		return nil, err
	}
	w.recentFiles = nil // Whoever publishes from now on will see these files, and clean them up.
	s := w.plan.stateOf(files)
	// The sizes and versions of the marks are completed, and turn learns from their changes which tasks are alive.
	if err := w.readMarks(ctx, s); err != nil {
		return nil, err
	}
	w.turn.observe(s, start, time.Now())
	return s, nil
}

// checkFiles refuses a folder that holds the user's unrelated files.
func (w *work) checkFiles(s *state) error {
	// Before a job has begun, even the files of Beside are somebody else's.
	jobHasBegun := w.base != nil || s.missing < w.Parts || len(s.otherPlans) > 0
	for _, name := range s.unrelated {
		hidden := strings.HasPrefix(name, ".") || strings.HasPrefix(name, "_")
		fromFinish := jobHasBegun && slices.Contains(w.Beside, name)
		if !hidden && !fromFinish {
			return fmt.Errorf("%s already exists and holds other files, such as %s; remove it or give another folder", w.Address, name)
		}
	}
	return nil
}

// checkOthers refuses a folder with the parts of other jobs, or warns if their number grows, which shows that such a job is running.
// It refuses only if the folder has no result yet, this job still lacks parts, and Supersede is not set.
func (w *work) checkOthers(s *state) error {
	refusesOthers := !w.Supersede && w.base == nil && s.missing > 0
	for hash, finishedParts := range s.otherPlans {
		switch {
		case finishedParts > 0 && refusesOthers:
			return fmt.Errorf("%s %w", w.Address, ErrOther)
		case finishedParts > w.initial.otherPlans[hash] && !w.warned:
			w.warned = true
			w.note("Warning: another task or command writes %s with another model, other options or other data. The first to finish wins.", w.Address)
		}
	}
	return nil
}
