package job

import (
	"context"
	"os"
	"path/filepath"
	"runtime"
	"strings"

	"github.com/metrixml/metrix/internal/job/dryrun"
)

// PlanForPods returns the plan of a dry run on the given number of pods. Each pod has one worker, the given number of cores, and
// Planned.GPUs GPUs. The job must have Previews set. The plan is nil if the size of the dataset is unknown.
//
// If timed is set, the plan of a single pod without GPUs gets a duration that is measured on this machine, provided that the machine
// has at least the pod's cores.
func (j *Job) PlanForPods(ctx context.Context, pods int, cores float64, timed bool) (*dryrun.Plan, error) {
	if j.Needs == nil {
		return nil, nil
	}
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
		at := dryrun.Layout{Nodes: pods, Workers: 1, GPUs: gpus, Cores: cores, NCCL: p.Planned.UsesNCCL(), NATS: p.Planned.UsesNATS()}
		plan.Time = p.Estimate(at, p.Loading()).Duration()
		plan.Nodes = p.Nodes(at, p.Loading())
	} else if timed && int(cores) <= runtime.GOMAXPROCS(0) {
		plan.Time = p.Duration(ctx, Machine{Cores: max(1, int(cores))})
	}
	return plan, nil
}

// takeNearDuplicates reads the near-duplicates that metrix job has found and recorded in a line of the recipe file. That spares
// a pod the decoding of the images.
func (p *preparation) takeNearDuplicates() {
	const mostBytes = 1 << 20
	info, err := os.Stat(p.File)
	if err != nil || p.Datasets == nil || !info.Mode().IsRegular() || info.Size() > mostBytes { // A pipe can be read only once.
		return
	}
	text, _ := os.ReadFile(p.File) // The resolver reports the error.
	p.Datasets.TakeNearDuplicates(string(text))
}

// isUnread reports whether path names images or a model that only the pods can read, so that a dry run must plan without them.
// It is false for a recipe file, without which no run can be planned.
func (q Request) isUnread(path string) bool {
	extension := strings.ToLower(filepath.Ext(path))
	return q.IsUnread != nil && extension != ".yaml" && extension != ".yml" && q.IsUnread(path)
}
