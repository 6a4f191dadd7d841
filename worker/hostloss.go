package worker

import "github.com/metrixml/metrix/internal/engine"

// watchLossPlace warns once if the loss is computed on the host instead of the GPUs. That can begin at any step, as the cross-batch
// memory fills.
func (t *trainer) watchLossPlace() {
	if t.hostLoss != "" || !t.training.Batches.Accelerated {
		return
	}
	devices := engine.Accelerators(t.steps.Replica())
	if len(devices) == 0 {
		return
	}
	device, ok := devices[0].(engine.LossReporter)
	if !ok || device.LossOnHost() == "" {
		return
	}
	t.hostLoss = "the host computes the loss, which is slower, since " + device.LossOnHost()
	t.log.Warn(t.hostLoss, "step", t.step)
}
