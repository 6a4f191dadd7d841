package sweep

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/job"
	"github.com/metrixml/metrix/internal/job/dryrun"
	"github.com/metrixml/metrix/internal/results/report"
)

func TestTheEstimateNamesTheRowsThatDoNotFit(t *testing.T) {
	rows := []*report.Row{{Name: "small"}, {Name: "base"}, {Name: "large"}}
	var jobs []*job.Job
	for _, fit := range []string{"fits", "fits", "does not fit"} {
		plan := new(dryrun.Plan)
		plan.GPUFit = []string{"24 GB: " + fit, "80 GB: fits"}
		jobs = append(jobs, &job.Job{Needs: plan})
	}
	e := Estimate{GPUFit: gpuFit(rows, jobs)}
	require.Contains(t, e.Report().String(), "GPU fit: 24 GB: does not fit (large)\nGPU fit: 24 GB: fits (small and 1 more)\nGPU fit: 80 GB: fits\n")
}
