package worker

import (
	"context"
	"time"

	phase "github.com/metrixml/metrix/internal/message/progress"
)

// A stage is what a run is doing, such as training or evaluating. A phase, in this file and in package progress, is a piece of work
// whose progress is counted, such as hashing images. The type phases is about something else: the timed parts of a training step.

// showPhases returns a function that reports the progress of long phases to the log and to the coordinator.
func (t *trainer) showPhases() func(phase.Status) {
	log := phase.Log(t.log)
	return func(s phase.Status) {
		log(s)
		t.activity.phase = s
		switch {
		case s.Stage != "" && s.Total == 0:
			t.enter(s.Stage)
		case s.Finished() || s.Elapsed < time.Second:
			t.report()
		default:
			t.tell(s.String())
		}
	}
}

// beginPhase begins to count work that has no context, and returns the function that adds to the count. The count is shown once the
// work has taken a second, and always tells the watchdog that the worker is alive.
func (t *trainer) beginPhase(what string, total int) (add func(n int)) {
	return t.beginPhaseOf("", what, total)
}

// beginWriting is beginPhase for a wait for the output folder, which can interrupt any stage.
func (t *trainer) beginWriting(what string, total int) (add func(n int)) {
	return t.beginPhaseOf(phase.Writing, what, total)
}

func (t *trainer) beginPhaseOf(stage, what string, total int) (add func(n int)) {
	show := t.showPhases()
	return phase.Begin(phase.With(context.Background(), func(s phase.Status) {
		s.Stage = stage
		t.progress.done.Add(1)
		if s.Elapsed >= time.Second {
			show(s)
		}
	}), what, total)
}

// await waits until all images are hashed, and shows how far that is.
func (im *imageFiles) await(ctx context.Context, r *hashPass) error {
	shownCount := im.hashedCount.Load() // the estimate of the time left uses only the speed from now on
	addProgress := phase.Begin(phase.With(ctx, im.show), "images hashed", im.Len()-int(shownCount-r.countAtStart))
	defer addProgress(im.Len())
	for tick := time.Tick(time.Second); ; {
		select {
		case <-r.done:
			return r.err
		case <-ctx.Done():
			return ctx.Err()
		case <-tick:
			count := im.hashedCount.Load()
			addProgress(int(count - shownCount))
			shownCount = count
		}
	}
}
