package split

import (
	"regexp"

	"github.com/metrixml/metrix/internal/results/rundir"
)

// belowRun matches what the address of a checkpoint, or of a folder of them, adds to that of its run.
var belowRun = regexp.MustCompile(`/(best|checkpoints)(/step-[^/]+)?/?$`)

// RunOf returns the output folder of the run that has a model, and not that of its refit.
func RunOf(model string) string {
	return belowRun.ReplaceAllString(rundir.Absolute(rundir.BeforeRefit(model)), "")
}
