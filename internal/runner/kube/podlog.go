package kube

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/metrixml/metrix/internal/message/event"
)

// logState is what the logs of a self-contained Job have shown so far.
type logState struct {
	stage   string        // what the pods are doing, such as "training"; empty while they get ready
	figures string        // the figures of the latest progress line, each preceded by ", "
	notes   []event.Event // notes in the most recently read log
}

// read takes lines of kubectl logs --timestamps, of several pods. They are only the tails of the logs, so stage and figures keep their
// values unless a line changes them.
func (s *logState) read(log string) {
	lines := strings.Split(log, "\n")
	// Each line begins with its timestamp, so sorting merges the pods' logs in the order of time.
	slices.Sort(lines)
	s.notes = nil
	for _, line := range lines {
		_, line, _ = strings.Cut(line, " ")
		e := event.Parse(line)
		e.Text = strings.TrimSpace(e.Text)
		switch e.Code {
		case event.RunBegins:
			s.stage, s.figures = "training", ""
		case event.TwinBegins:
			s.stage, s.figures = "training without mixup", ""
		case event.RefitBegins:
			s.stage, s.figures = "refitting", ""
		case event.SetupNote, event.Incident:
			s.notes = append(s.notes, e)
		case event.Progress:
			s.stage = cmp.Or(s.stage, "training")
			s.figures = ", " + strings.Join(e.Figures(), ", ")
		}
	}
}

// stateFromLogs returns the state of a self-contained Job with running pods. It reads the logs, since the coordinator answers only inside the Job.
func (f *Follower) stateFromLogs(ctx context.Context, job *Job, pods []object) jobState {
	// An error is ignored, since the Follower's next poll may succeed.
	selector := "batch.kubernetes.io/job-name=" + job.Name
	log, _ := query(ctx, f.Namespace, "logs", "-l", selector, "-c", "worker", "--tail=50", "--timestamps", "--ignore-errors")
	s := f.logStates[job]
	s.read(log)
	f.logStates[job] = s
	for _, e := range s.notes {
		if slices.Contains(f.Shown, e.Text) { // The command has shown this note while it planned the run.
			continue
		}
		if e.Code == event.SetupNote {
			f.showSetupNote(e)
		} else {
			f.writeOnce(job.Name+": ", e.Text) // once writes a line unless it has been written before.
		}
	}
	text := s.stage
	joined := f.countJoined(ctx, job, pods) // the workers that take part in the run; 0 if that is not known
	switch {
	case s.stage == "":
		return jobState{text: "workers are getting ready", running: true}
	case joined >= len(pods):
		text += fmt.Sprintf(" on %d pod(s)", joined)
	case joined > 0:
		text += fmt.Sprintf(" on %d of %d pods", joined, len(pods))
	}
	return jobState{text: text, figures: s.figures, running: true}
}

// showSetupNote shows a pod's note once, and without the name of its Job, since all runs of a sweep have the same setup notes.
func (f *Follower) showSetupNote(e event.Event) {
	switch {
	case f.PodNotes == nil:
		f.writeOnce("", e.Text)
	case !f.writtenNotes[e.Text]:
		f.writtenNotes[e.Text] = true
		f.PodNotes.Send(e.FromPod())
	}
}
