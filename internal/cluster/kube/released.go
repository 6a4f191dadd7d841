package kube

import (
	"regexp"

	"github.com/metrixml/metrix/internal/event"
)

// releasedLines give codes to the lines of pods up to release 0.3.0, which wrote no tags. A Job may outlast an upgrade of the command that
// follows it. These patterns describe those releases, so they stay as they are when a message is reworded. A group is the subject.
var releasedLines = []struct {
	code    event.Code
	pattern *regexp.Regexp
}{
	{event.TwinBegins, regexp.MustCompile(`^\S+-plain: `)},
	{event.RefitBegins, regexp.MustCompile(`^\S+-refit-[0-9a-f]{8}: `)},
	{event.Progress, regexp.MustCompile(`^  (?:step )?\d+ of \d+ `)},
	{event.SetupNote, regexp.MustCompile(`^Note: |^  Note: no GPU `)},
	{event.Incident, regexp.MustCompile(`^  FAULT: |^the leader is gone; `)},
	{event.ModelUnreachable, regexp.MustCompile(`(\S+) is not on this machine, and `)},
	{event.OtherRun, regexp.MustCompile(`a run of another recipe|is not the one with which the run`)},
	{event.LeaderUnreachable, regexp.MustCompile(`does not answer here`)},
}

// podEvent reads a line that a pod of any version has written.
func podEvent(line string) event.Event {
	e := event.Parse(line)
	if e.Code != "" {
		return e
	}
	for _, released := range releasedLines {
		if m := released.pattern.FindStringSubmatch(line); m != nil {
			return event.Event{Code: released.code, Subject: append(m, "")[1], Text: line}
		}
	}
	return e
}
