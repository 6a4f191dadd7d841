package selfcheck

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/metrixml/metrix/internal/devices"
	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/message/event"
)

// nccl trains with --transport nccl on two workers. With at least four GPUs, each worker takes two, so that XLA's NCCL communicator
// runs beside the worker's own. The run must end with the same parameters as one of a single worker, and its logs must show that
// NCCL was used. The text describes the result, or with errSkipped says why the check does not apply.
func (c *checker) nccl(ctx context.Context) (string, error) {
	if !engine.Has(c.Engine.Name, engine.NCCL) || (devices.Accelerated() && devices.Visible() < 2) {
		return "--transport nccl needs xla on two NVIDIA GPUs", errSkipped
	}
	what, flags := "a run on 2 workers with --transport nccl", []string{"--workers=2", "--transport=nccl"}
	if devices.Accelerated() && devices.Visible() >= 4 {
		what = "a run on 2 workers of 2 GPUs with --transport nccl"
		flags = append(flags, "--devices=2")
	}
	same, err := c.compareWithUndisturbed(ctx, "nccl", what, runSteps, flags...)
	if err != nil {
		return "", fmt.Errorf("%w; leave out --transport nccl", err)
	}
	logs, err := c.readLogs("nccl")
	if err != nil {
		return "", err
	}
	// declined is the workers' reason for using a slower transport, and bandwidth their report on NCCL. Each is "" if it was not logged.
	declined, bandwidth := loggedMessage(logs, event.SlowTransport), loggedMessage(logs, event.Bandwidth)
	switch {
	case declined != "" && !devices.Accelerated(): // Without a plugin for GPUs, that is no fault.
		return "--transport nccl needs xla on two NVIDIA GPUs", errSkipped
	case declined != "":
		return "", errors.New(declined)
	case bandwidth == "":
		return "", errors.New("the workers have not used NCCL")
	}
	if err := repeatedStep(logs); err != nil {
		return "", fmt.Errorf("%w; leave out --transport nccl", err)
	}
	return same + "; " + bandwidth, nil
}

// repeatedStep returns the first failure of NCCL within a step that a worker has logged. The workers repeat such a step, so the hash
// of the parameters does not show it.
func repeatedStep(log []byte) error {
	failure := cmp.Or(loggedMessage(log, event.BrokenSums), loggedMessage(log, event.AbortedSums)) // The first has the real cause.
	if failure == "" {
		return nil
	}
	return fmt.Errorf("a step was repeated, because %s", failure)
}
