package workerprocess

import (
	"time"

	"github.com/metrixml/metrix/engine"
	"github.com/metrixml/metrix/internal/multidevice"
)

const (
	failurePoll = time.Second
	// failureGrace is how long a worker with a failed GPU may take to leave its run in order.
	failureGrace = 3 * time.Second
)

// untilGPUFails calls work. If a GPU fails, the others may wait for it in calls that nothing interrupts. It then returns that GPU's error
// and abandons work, so the process must end.
func untilGPUFails[R any](eng engine.Engine, work func() (*R, error)) (*R, error) {
	gpus, canFail := multidevice.Devices(eng)[0].(interface{ Failure() error })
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
