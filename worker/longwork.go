package worker

import (
	"context"
	"time"

	phase "github.com/metrixml/metrix/internal/message/progress"
)

// A stage is what a run is doing, such as training or evaluating. A phase, in this file and in package progress, is a piece of work
// whose progress is counted, such as hashing images. The type phases is about something else: the timed parts of a training step.
// Package progress is imported under the name phase.

// showPhases returns a function that reports the progress of long phases to the log and to the coordinator.
func (t *trainer) showPhases() func(phase.Status) {
	log := phase.Log(t.log)
	return func(s phase.Status) {
		log(s)
		t.activity.phase = s
		switch {
		case s.Stage != "" && s.Total == 0: // The status counts nothing, and only announces a new stage.
			t.enter(s.Stage)
		case s.Finished() || s.Elapsed < time.Second: // The heartbeats carry no description of the phase.
			t.report()
		default: // The heartbeats describe the phase, until the next report.
			t.reportDoing(s.String())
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

// beginPhaseOf is beginPhase for a phase of the given stage. An empty stage means the current one.
func (t *trainer) beginPhaseOf(stage, what string, total int) (add func(n int)) {
	show := t.showPhases()
	onProgress := func(s phase.Status) {
		s.Stage = stage
		t.progress.done.Add(1) // The watchdog reads this count.
		if s.Elapsed >= time.Second {
			show(s)
		}
	}
	return phase.Begin(phase.With(context.Background(), onProgress), what, total)
}

// await waits until a pass that runs in the background has hashed all of the worker's image files, and shows its progress as a phase.
func (im *imageFiles) await(ctx context.Context, pass *hashPass) error {
	// The phase covers only the images that are left, so that the estimate of the time left uses only the speed from now on.
	shownCount := im.hashedCount.Load()
	alreadyHashed := int(shownCount - pass.countAtStart)
	addProgress := phase.Begin(phase.With(ctx, im.show), "images hashed", im.Len()-alreadyHashed)
	defer addProgress(im.Len()) // This ends the phase, whatever its count.
	for tick := time.Tick(time.Second); ; {
		select {
		case <-pass.done:
			return pass.err
		case <-ctx.Done():
			return ctx.Err()
		case <-tick:
			count := im.hashedCount.Load()
			addProgress(int(count - shownCount))
			shownCount = count
		}
	}
}
