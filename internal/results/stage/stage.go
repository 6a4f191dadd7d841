// Package stage derives the progress of a run from the progress of its workers, for the terminal, metrix status and the dashboard.
package stage

import (
	"fmt"
	"regexp"
	"time"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/message/progress"
	"github.com/metrixml/metrix/internal/message/usertext"
)

// refitID matches the id of a refit, the second run with which a fine-tuning ends.
var refitID = regexp.MustCompile(`-refit-[0-9a-f]{8}$`)

// Of returns the progress of the stage that rank 0 is in. Shared work is summed over the workers, and takes as long as the slowest
// worker. The Stage is empty if the run is over, or s is nil.
func Of(s *api.RunStatus) progress.Status {
	switch {
	case s == nil || s.Phase.Over():
		return progress.Status{}
	case s.Phase != api.Running || len(s.Members) == 0:
		return progress.Status{Stage: progress.Starting, What: "workers have joined", Done: len(s.Members), Total: max(1, s.MinWorkers, len(s.Members))}
	}
	all := s.Members[0].Progress.Stage
	if all.Name == "" {
		return beforeHeartbeat(s)
	}
	// Shared says that each worker counts only its own part of the work. A spare worker, which has no rank, has no part.
	for _, m := range s.Members[1:] {
		part := m.Progress.Stage
		isSameWork := part.Name == all.Name && part.Unit == all.Unit
		if all.Shared && isSameWork && m.Rank != api.NoRank {
			all.Done += part.Done
			all.Total += part.Total
			all.SecondsLeft = max(all.SecondsLeft, part.SecondsLeft)
		}
	}
	if all.Name == progress.Training && refitID.MatchString(string(s.Run)) {
		all.Name = progress.Refit
	}
	return progress.Status{
		Stage: usertext.Line(all.Name), What: usertext.Line(all.Unit), Done: all.Done, Total: all.Total,
		Estimate: time.Duration(all.SecondsLeft * float64(time.Second)),
		OfRun:    true, RunLeft: time.Duration(all.RunSecondsLeft * float64(time.Second)),
	}
}

// beforeHeartbeat is the result of Of until rank 0 has reported its stage.
func beforeHeartbeat(s *api.RunStatus) progress.Status {
	if s.Step > 0 {
		return progress.Status{Stage: progress.Training, What: fmt.Sprint("step ", s.Step)}
	}
	return progress.Status{Stage: progress.Starting}
}
