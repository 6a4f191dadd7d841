package job

import (
	"context"
	"os"
	"path/filepath"
	"strings"

	"github.com/metrixml/metrix/internal/job/dryrun"
	"github.com/metrixml/metrix/internal/numeric/processors"
)

// This file has what a job needs for the pods of Kubernetes. A plan here is what a dry run prints, and Job.Needs holds it.

// PlanForPods returns the plan of a dry run on the given number of pods. Each pod has one worker, the given number of cores, and
// Planned.GPUs GPUs. The job must have Previews set, without which a plan lacks its details. The plan is nil if the size of the
// dataset is unknown.
//
// With GPUs, the duration is estimated. Without them, it is measured on this machine for a single pod, if timed is set and the machine
// has at least the pod's cores.
func (j *Job) PlanForPods(ctx context.Context, pods int, cores float64, timed bool) (*dryrun.Plan, error) {
	if j.Needs == nil {
		return nil, nil
	}
	// A copy of the job is planned again for the pods. p.plan replaces the copy's Needs.
	p := &preparation{Job: *j}
	p.Planned.Tasks = pods
	p.Planned.Workers = 1
	data, train, err := p.plannedData(p.Recipe)
	if err != nil {
		return nil, err
	}
	if err := p.plan(j.Needs.Runs, data, train); err != nil {
		return nil, err
	}
	plan := p.Needs
	plan.Advice = j.Needs.Advice
	if gpus := p.Planned.GPUs; gpus > 0 {
		layout := dryrun.Layout{Nodes: pods, Workers: 1, GPUs: gpus, Cores: cores, NCCL: p.Planned.UsesNCCL(), NATS: p.Planned.UsesNATS()}
		plan.Time = p.Estimate(layout, p.Loading()).Duration()
		plan.Nodes = p.Nodes(layout, p.Loading())
	} else if timed && int(cores) <= processors.Cores() {
		plan.Time = p.Duration(ctx, Machine{Cores: max(1, int(cores))})
	}
	return plan, nil
}

// takeNearDuplicates reads the near-duplicates that metrix job has found and recorded in a line of the recipe file. That spares
// a pod the decoding of the images.
func (p *preparation) takeNearDuplicates() {
	const mostBytes = 1 << 20
	info, err := os.Stat(p.File)
	if err != nil || p.Datasets == nil {
		return
	}
	// A pipe can be read only once, so it is left to the resolver of the recipe.
	if !info.Mode().IsRegular() || info.Size() > mostBytes {
		return
	}
	text, _ := os.ReadFile(p.File) // The resolver reports the error.
	p.Datasets.TakeNearDuplicates(string(text))
}

// isUnread reports whether path names images or a model that only the pods can read, so that a dry run must plan without them.
// It is false for a recipe file, without which no run can be planned.
func (q Request) isUnread(path string) bool {
	extension := strings.ToLower(filepath.Ext(path))
	if isRecipe := extension == ".yaml" || extension == ".yml"; isRecipe {
		return false
	}
	return q.IsUnread != nil && q.IsUnread(path)
}
