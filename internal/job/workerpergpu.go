package job

import (
	"cmp"

	"github.com/metrixml/metrix/internal/devices"
)

// Joining describes tasks that give all their GPUs to one worker each, because no flag says otherwise.
type Joining struct {
	Tasks int // number of tasks; 0 if any number may join
	GPUs  int // GPUs of each task; 0 if the tasks do not give all their GPUs to one worker
}

// chooseWorkers sets WorkerPerGPU if the run fits this machine's smallest GPU only with a worker for each GPU. It reports whether
// that has changed Planned.
func (p *preparation) chooseWorkers() (changed bool) {
	if p.Joining.GPUs < 2 || !devices.OnGPU(p.Recipe) {
		return false
	}
	cards, _ := devices.Cards() // the workers report a wrong memory fraction
	tasks := cmp.Or(p.Joining.Tasks, p.Recipe.Batch.Shards)
	if len(cards) == 0 || !p.Needs.NeedsWorkerPerGPU(p.Recipe, tasks, p.Joining.GPUs, cards[0]) {
		return false
	}
	p.WorkerPerGPU = true
	p.advise("", "each GPU gets its own worker, because the GPUs lack the memory to sum gradients among themselves; "+
		"summing through the host gives the same result, but is slower")
	if p.Purpose != DryRun {
		return false
	}
	p.Planned.Workers = p.Joining.GPUs
	p.Planned.GPUs = 1
	return true
}
