package kube

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// The lines of metrix train that tell how a run stands.
var (
	stageLine = regexp.MustCompile(`^\S+(-plain|-refit-[0-9a-f]{8}): `)
	stepLine  = regexp.MustCompile(`^  (step \d+ of \d+ .*|\d+ of \d+ .*)`)
	noteLine  = regexp.MustCompile(`^  (FAULT: .*|Note: no GPU .*)|^(the leader is gone; .*|Note: .*)`)
)

// story is what the logs of a self-contained Job have told so far.
type story struct {
	stage, figures string
	notes          []string // of the last reading
}

// read takes lines of kubectl logs --timestamps, of several pods, for the run with an id.
func (s *story) read(log, id string) {
	lines := strings.Split(log, "\n")
	slices.Sort(lines)
	s.notes = nil
	for _, line := range lines {
		_, line, _ = strings.Cut(line, " ")
		stage, note := stageLine.FindStringSubmatch(line), noteLine.FindStringSubmatch(line)
		switch {
		case strings.HasPrefix(line, id+": "):
			s.stage, s.figures = "training", ""
		case stage != nil && stage[1] == "-plain":
			s.stage, s.figures = "training without mixup", ""
		case stage != nil:
			s.stage, s.figures = "refitting", ""
		case note != nil:
			s.notes = append(s.notes, note[1]+note[2])
		case stepLine.MatchString(line):
			s.stage = cmp.Or(s.stage, "training")
			s.figures = ", " + strings.ReplaceAll(strings.TrimSpace(line), "  ", ", ")
		}
	}
}

// logged says how a self-contained Job with some running pods stands. Its coordinator answers only inside the Job, so the logs tell.
func (f *Follower) logged(ctx context.Context, job *Job, pods []object) jobState {
	log, _ := query(ctx, f.Namespace, "logs", "-l", "batch.kubernetes.io/job-name="+job.Name, "-c", "worker", "--tail=50", "--timestamps", "--ignore-errors") // the next look may tell
	s := f.stories[job]
	s.read(log, job.ID)
	f.stories[job] = s
	for _, text := range s.notes {
		if strings.HasPrefix(text, "Note: ") { // the runs of a sweep have the same ones
			f.once("", text)
		} else {
			f.once(job.Name+": ", text)
		}
	}
	text := s.stage
	joined := f.joined(ctx, job, pods)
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
