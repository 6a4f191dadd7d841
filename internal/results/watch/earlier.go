package watch

import (
	"fmt"
	"slices"

	"github.com/metrixml/metrix/coordinator/api"
)

// inactiveShown is how many inactive runs keep their curves and samples on the dashboard. The paper's tables have that many runs.
const inactiveShown = 12

// shorten moves the older runs that are not active from Runs to Earlier.
func (p *Page) shorten() {
	var shown []*Run
	inactive := 0
	lines := [][]string{{"run", "state", "step", "score"}}
	for _, r := range slices.Backward(p.Runs) {
		active := r.Status != nil && !r.Status.Phase.Over()
		if !active {
			inactive++
		}
		if active || inactive <= inactiveShown {
			shown = append(shown, r)
		} else {
			lines = append(lines, r.line())
		}
	}
	slices.Reverse(shown)
	p.Runs = shown
	if len(lines) > 1 {
		p.Earlier = lines
	}
}

// line is a row of Page.Earlier.
func (r *Run) line() []string {
	state, score := "unknown", "–"
	if r.Ended {
		state = "ended"
	}
	if s := r.Status; s != nil {
		state = string(s.Phase)
		if s.Phase == api.Failed {
			state += ": " + s.Reason
		}
	}
	if f := r.headline(); f.Value != "" {
		score = f.Value + " " + f.Name
	}
	return []string{r.Name, state, fmt.Sprint(r.Step()), score}
}
