package parts

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/metrixml/metrix/internal/clock"
	"github.com/metrixml/metrix/internal/message/usererror"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/vfs"
)

// The receiver w is one task's state while it runs a job (job.go). The steps 0 to w.Parts-1 of the job are its parts, and the step
// w.Parts is its finish. w.turn knows this task's Rank, and whether it is Alone, in which case no other task needs its marks.
// w.folder.protocol has the operations that differ between a disk and a bucket. A state is what one listing of the folder shows.

// mark is the heartbeat file of a task for a step. A beat is beatBytes random characters. The file's size tells its meaning, so
// that a listing is enough:
//
//	empty        the task has left the step
//	a beat       it works on the step, as long as the file changes
//	longer       its finish has failed; after a beat follow userErrorTag or otherErrorTag, and the error
//
// For example, "ZK4TQ7MB2XWD5RHA!the disk is full" is a failure that the user must fix.
type mark struct {
	vfs.Entry      // the file's Name, and its Object, which has its Size and Version
	step, rank int // the step, and the rank of the task
}

const (
	beatBytes     = 16
	beatInterval  = 3 * time.Second // Some stores take one write a second to a name.
	userErrorTag  = "!"             // The error is one that the user must fix.
	otherErrorTag = " "             // The error is of any other kind.
)

func newBeat() string { return rand.Text()[:beatBytes] }

// writeOwnMark writes this task's mark for a step. It lists the file in w.recentFiles, since the job may have been published and
// cleaned up meanwhile, and the task must then delete the file itself.
func (w *work) writeOwnMark(ctx context.Context, step int, content string) error {
	name := w.plan.markName(step, w.turn.Rank)
	w.recentFiles = append(w.recentFiles, name)
	return w.folder.protocol.writeMark(ctx, name, content)
}

// startBeating renews the mark of a step and calls check every beatInterval, on a goroutine, until stop is called. With check, the
// caller can find out that the step is no longer needed. The first beat comes after one interval. stop waits for the goroutine.
func (w *work) startBeating(ctx context.Context, step int, check func(context.Context)) (stop func()) {
	if w.turn.Alone() {
		return func() {}
	}
	name := w.plan.markName(step, w.turn.Rank)
	w.recentFiles = append(w.recentFiles, name)
	ctx, cancel := context.WithCancel(ctx)
	var heart sync.WaitGroup
	heart.Go(func() {
		for clock.Sleep(ctx, beatInterval) == nil {
			_ = w.folder.protocol.writeMark(ctx, name, newBeat()) // Without it, another task repeats the step.
			check(ctx)
		}
	})
	return func() {
		cancel()
		heart.Wait()
	}
}

// giveUp leaves a step to the other tasks. If the finish has failed, the mark passes them its error, since each would otherwise
// repeat the finish in turn.
func (w *work) giveUp(ctx context.Context, step int, why error) {
	if w.turn.Alone() {
		return
	}
	// The mark stays empty for a part, after a cancellation and if the store is away: another task may then try the step.
	content := ""
	othersMayTry := step < w.Parts || ctx.Err() != nil || errors.Is(why, bucket.ErrAway)
	if !othersMayTry {
		tag := otherErrorTag
		if usererror.Is(why) {
			tag = userErrorTag
		}
		content = newBeat() + tag + why.Error()
	}
	// The mark is written even if ctx has ended.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), beatInterval)
	defer cancel()
	_ = w.writeOwnMark(ctx, step, content) // Without the mark, the others wait until this task seems dead.
}

// failureOfFinish returns the error of a finish that has failed since this task began, or nil.
func (w *work) failureOfFinish(ctx context.Context, listing *state) error {
	const mostBytes = 1 << 20
	for _, m := range listing.marks {
		// Only a failure is longer than a beat. One that was there at this task's start (w.initial) is left from an earlier command.
		if m.Size <= beatBytes || slices.Contains(w.initial.marks, m) {
			continue
		}
		text, _, err := w.folder.files.ReadFile(ctx, m.Name, mostBytes)
		if err != nil || len(text) <= beatBytes { // The mark's task has started again.
			continue
		}
		tag, message := text[beatBytes], text[beatBytes+1:]
		err = fmt.Errorf("task %d has failed: %s", m.rank, message)
		if tag == userErrorTag[0] {
			return usererror.Mark(err)
		}
		return err
	}
	return nil
}

// readMarks looks up the size and the version of each mark for which the listing has not given them, unless its step is done. It
// enters them in listing.marks. A mark that has vanished meanwhile is no error.
func (w *work) readMarks(ctx context.Context, listing *state) (err error) {
	for i, m := range listing.marks {
		if m.Version != "" {
			continue
		}
		if isPart := m.step < w.Parts; isPart && listing.finished[m.step] {
			continue
		}
		listing.marks[i].Object, err = w.folder.protocol.look(ctx, m.Name)
		if err != nil && !isGone(err) {
			return err
		}
	}
	return nil
}
