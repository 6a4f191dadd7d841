package job

import (
	"github.com/metrixml/metrix/internal/job/dryrun"
)

// imageSummary keeps what a job's estimates need from its images, so that WithoutImages can drop them.
type imageSummary struct {
	untimed dryrun.Loading
	likely  map[int]*dryrun.Alternative // plans of Likely, by the number of workers; nil if the batch does not fit the data
}

// WithoutImages returns a copy of the job without Images and Split, whose size grows with the dataset. The copy cannot be executed.
// It still has the estimates for one node, with one worker or the recipe's number of workers, and TimedLoading if that has been called.
func (j *Job) WithoutImages() *Job {
	if j.Images == nil {
		return j
	}
	kept := &imageSummary{untimed: j.untimedLoading(), likely: map[int]*dryrun.Alternative{}}
	for _, workers := range []int{1, j.Recipe.Workers} {
		if _, known := kept.likely[workers]; !known && j.needsLikelyRecipe() {
			kept.likely[workers] = j.likelyPlan(dryrun.Layout{Nodes: 1, Workers: workers})
		}
	}
	return &Job{Request: j.Request, Needs: j.Needs, Fault: j.Fault, timedLoading: j.timedLoading, imageSummary: kept}
}
