package workerprocess

import (
	"time"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/multidevice"
)

const (
	failurePoll = time.Second
	// failureGrace is how long a worker with a failed GPU may take to leave its run in order.
	failureGrace = 3 * time.Second
)

// boundGPUCheck gives an engine that checks its GPUs before the first step the worker's --timeout, and the channel that stops the worker.
func boundGPUCheck(eng engine.Engine, timeout time.Duration, stop <-chan struct{}) {
	if gpus, checks := multidevice.Devices(eng)[0].(engine.Watched); checks {
		gpus.SetPatience(timeout, stop)
	}
}

// untilGPUFails calls work. If a GPU fails, the others may wait for it in calls that nothing interrupts. It then returns that GPU's error
// and abandons work, so the process must end.
func untilGPUFails[R any](eng engine.Engine, work func() (*R, error)) (*R, error) {
	gpus, canFail := multidevice.Devices(eng)[0].(engine.Watched)
	if !canFail {
		return work()
	}
	var result *R
	ended := make(chan error, 1)
	go func() {
		var err error
		result, err = work()
		ended <- err
	}()
	for {
		failure := gpus.Failure()
		wait := failurePoll
		if failure != nil {
			wait = failureGrace
		}
		select {
		case err := <-ended:
			return result, err
		case <-time.After(wait):
		}
		if failure != nil {
			return nil, failure
		}
	}
}
