package launch

import (
	"github.com/metrixml/metrix/internal/results/claim"
)

// splitGPUs makes a claim say that each GPU of the task's workers has its own worker. A second call changes nothing.
func splitGPUs(task *claim.Holder) {
	task.Workers *= max(1, task.Devices)
	task.Devices = 1
}

// splitGPUs replaces the default of one worker for all of the task's GPUs by one worker for each GPU.
func (t *Task) splitGPUs() {
	if len(t.FirstGPUs) > 0 {
		first := t.FirstGPUs[0]
		t.FirstGPUs = nil
		for i := range t.GPUsPerWorker {
			t.FirstGPUs = append(t.FirstGPUs, first+i)
		}
	}
	t.Workers = t.GPUsPerWorker
	t.GPUsPerWorker = 1
	t.Devices = ""
	t.JoinsGPUs = false
	t.claim.Update(splitGPUs)
}
