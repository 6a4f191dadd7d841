package worker

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/message/event"
)

// A worker that cannot read its images leaves the run to the workers that can, and joins again when its images are back. The run
// fails only if no worker that can read them is left or arrives in time (stranded.go).

// An absent worker, one that has left for want of images, checks its images again after a pause. The pause is the same throughout
// one absence. It doubles for the next absence if the worker has come back without completing a step.
const (
	firstImageCheckPause = time.Second
	maxImageCheckPause   = 5 * time.Minute
)

// imageError returns the error of an image file that err wraps, or nil if there is none.
func imageError(err error) *dataset.FileError {
	var image *dataset.FileError
	errors.As(err, &image)
	return image
}

// imageFailure wraps the error of an image with the message with which the run fails.
type imageFailure struct {
	error        // the original error, which errors.As still finds
	text  string // the message that replaces its own
}

func (f imageFailure) Error() string { return f.text }
func (f imageFailure) Unwrap() error { return f.error }

// nameImageFirst words the error of an image so that it begins with the file, on which the user can act. err must
// be one for which imageError is not nil.
func (c *Config) nameImageFirst(err error) error {
	image := imageError(err)
	cause, doing := image.Err, "read"
	if path, ok := errors.AsType[*fs.PathError](cause); ok {
		cause = path.Err // without the file's name again
	}
	if image.Broken { // The file was read, but is no valid image.
		doing = "decoded"
	}
	return imageFailure{err, fmt.Sprintf("%s cannot be %s on host %s: %v", image.File, doing, c.Host, cause)}
}

// hasTrained reports whether this worker's images have been accepted as the run's. That is so once it has begun to train in some
// generation. From then on, the images must not change.
func (m *member) hasTrained() bool { return m.trainer.generations > 0 }

// readableAgain reports whether the image of an error can be used again. Once the worker has trained, the image must also have its
// old content. cause must have an imageError.
func (m *member) readableAgain(cause error) bool {
	failure, images := imageError(cause), m.cfg.images
	if m.hasTrained() {
		for i := range images.Len() {
			if images.File(i) != failure.File {
				continue
			}
			err := images.Usable(i) // This also fails if the file has changed since training began.
			// An image that has its old content and cannot be decoded was broken before, and is so for all workers.
			isOnlyBroken := imageError(err) != nil && imageError(err).Broken
			return err == nil || isOnlyBroken
		}
	}
	return failure.IsRepaired() // This checks the file without regard to its old content.
}

// sitOut leaves the run until the images can be read again. cause is the error of the image. If over is false and err is nil, the caller
// joins again. over says that the run has ended first, or that this worker has failed it.
func (m *member) sitOut(ctx context.Context, plans <-chan api.Plan, cause error) (over bool, err error) {
	if m.trainer.step > m.absentAt { // The worker has completed a step since its last absence.
		m.absences = 0
	}
	const mostDoublings = 10 // So many doublings exceed the longest pause, and cannot overflow.
	pause := min(firstImageCheckPause<<min(m.absences, mostDoublings), maxImageCheckPause)
	m.absences++
	m.absentAt = m.trainer.step
	m.log.Error("this worker cannot read its images; it leaves the run to the others, and joins again when it can", "host", m.cfg.Host, "next try in", pause, "error", cause)
	// The reason for leaving ends with the code NoImages, which the other workers find in the reason of the next plan. The cause is
	// truncated, so that the code fits in api.MaxReason. stepAside ends the membership, but the plans keep coming.
	reason := fmt.Sprintf("it cannot read its images on host %s: %.400v", m.cfg.Host, cause)
	m.stepAside(ctx, event.Event{Code: event.NoImages, Text: reason}.Tagged())
	retries := time.NewTicker(pause)
	defer retries.Stop()
	var giveUp <-chan time.Time // fires when the run has had no members for too long
	// The worker follows the plans, and checks its images at every tick. If the run has no members left, it also starts the timer giveUp,
	// after which the run fails unless the images are back.
	for {
		select {
		case plan, ok := <-plans:
			switch {
			case !ok: // The plans have ended.
				return false, m.leave(ctx, ctx.Err())
			case plan.Phase.Over():
				return m.outcomeOf(plan) // The error is nil unless the run has failed.
			case len(plan.Members) > 0: // Others train on, so this worker must write no checkpoint of its old state.
				giveUp = nil
				m.markOutsider(plan)
			case giveUp == nil && event.NoImages.In(plan.Reason): // the last member left for the same reason
				patience := m.strand(ctx, cause) // strand saves a checkpoint, and returns how much longer the run waits.
				giveUp = time.After(patience)
			}
			continue
		case <-retries.C: // The images are checked below.
		case <-giveUp:
			// overdue returns an error once the run has waited for Config.ImageTimeout. Otherwise the images get a last check.
			if err := m.overdue(cause); err != nil {
				return true, errors.Join(err, m.cfg.Coordinator.Fail(ctx, m.cfg.Run, err.Error()))
			}
			if !m.readableAgain(cause) {
				return true, m.cfg.failRun(ctx, cause)
			}
		}
		if m.readableAgain(cause) {
			m.log.Info("the images can be read again; joining the run")
			// This resets the hashing, so that the unreadable files will be hashed again, or all files if the worker has not trained yet.
			return false, m.cfg.images.resetHashing(ctx, m.hasTrained())
		}
	}
}
