package worker

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"syscall"
	"time"

	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/run"
)

// A member is this worker as a member of its run. If it cannot read its images, it leaves the run and waits for them (unreadable.go).
// This file decides how long it waits when no other worker can read them either.

// stranding is a period in which no worker of the run can read the images. Workers that come back without taking a step do not end it.
type stranding struct {
	since time.Time // when the period began; zero if there has been none
	step  run.Step  // the step that the run had reached then
	saved bool      // whether this worker has saved a checkpoint in the period
}

// strand saves a checkpoint when the last worker has left for want of images, and returns how much longer the run waits for them.
// cause is the error of the image that this worker could not read.
func (m *member) strand(ctx context.Context, cause error) time.Duration {
	t := m.trainer
	reached := m.stepOfRun(ctx)
	// A new period begins if the run has made steps since the last one. Each period saves at most one checkpoint.
	if m.stranded.since.IsZero() || m.stranded.step != reached {
		m.stranded = stranding{since: time.Now(), step: reached}
	}
	hasStateToSave := t.standing != outsider && t.step > 0 // An outsider has not trained, or the run has gone on without it.
	if hasStateToSave && !m.stranded.saved {
		err := t.handIn(ctx) // writes the checkpoint
		if err != nil {
			m.log.Error("the steps since the last checkpoint are lost unless the images come back", "error", err, event.Unsaved.Attr(fmt.Sprint(t.step)))
		}
		m.stranded.saved = err == nil
	}
	// patience.otherReader is the short wait for another worker. Only images that may come back get the rest of Config.ImageTimeout.
	if !m.cfg.images.mayComeBack(cause) {
		return m.cfg.patience.otherReader
	}
	return max(m.cfg.patience.otherReader, m.cfg.ImageTimeout-time.Since(m.stranded.since))
}

// stepOfRun is how far the run has come, also without this worker.
func (m *member) stepOfRun(ctx context.Context) run.Step {
	ctx, cancel := context.WithTimeout(ctx, lastPatience)
	defer cancel()
	s, _ := m.cfg.Coordinator.Status(ctx) // after an error, the status lists no run
	for _, r := range s.Runs {
		if r.Run == m.cfg.Run {
			return max(r.Step, m.trainer.step)
		}
	}
	return m.trainer.step
}

// overdue returns the error of a stranding that has lasted for Config.ImageTimeout, or nil. With a timeout of 0, it is always nil.
func (m *member) overdue(cause error) error {
	limit := m.cfg.ImageTimeout
	if limit == 0 || m.stranded.since.IsZero() || time.Since(m.stranded.since) < limit {
		return nil
	}
	return fmt.Errorf("%w; the images are still unreachable after %v (--timeout); resume the run when they are back", m.cfg.nameImageFirst(cause), limit)
}

// mayComeBack reports whether waiting for the image of an error can help. It cannot if the file has other contents, or if it was
// never readable although most others are.
func (im *imageFiles) mayComeBack(cause error) bool {
	// A missing or forbidden file may come back if it was read before, or if so many are unreadable that the whole disk seems to be gone.
	if errors.Is(cause, fs.ErrNotExist) || errors.Is(cause, fs.ErrPermission) {
		return im.wasHashed(imageError(cause).File) || im.manyAreUnreadable()
	}
	// Other errors of the system or of the object store may pass.
	return errors.As(cause, new(syscall.Errno)) || errors.Is(cause, bucket.ErrAway) || errors.Is(cause, bucket.ErrRefused)
}

// wasHashed reports whether the hashing of all images has ended, and could read a file. It starts the hashing if that has not begun.
func (im *imageFiles) wasHashed(file string) bool {
	pass := im.beginHashing()
	select {
	case <-pass.done:
	default:
		return false
	}
	for i := range pass.hashes.count() {
		if im.File(i) == file {
			return pass.hashes.at(i) != noHash
		}
	}
	return false
}

// manyAreUnreadable samples images from all over the dataset, and reports whether at least half of them cannot be read. A file that
// is read but has broken contents does not count.
func (im *imageFiles) manyAreUnreadable() bool {
	const tried = 8
	unreadable := 0
	for k := range tried {
		if f := imageError(im.Usable(k * im.Len() / tried)); f != nil && !f.Broken {
			unreadable++
		}
	}
	return 2*unreadable >= tried
}
