package selfcheck

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/metrixml/metrix/internal/devices"
	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/gpumemory"
	"github.com/metrixml/metrix/internal/message/event"
)

// copies trains with input mixup on all GPUs, which copies images between them, and compares that with one GPU. Without GPUs, two virtual
// devices take their place.
func (c *checker) copies(ctx context.Context) (string, error) {
	n := 2
	if devices.IsGPU(c.Engine.Name) {
		n = devices.Visible()
	}
	if !engine.Has(c.Engine.Name, engine.SeveralDevices) || n < 2 {
		return "only xla on several GPUs copies between them", errSkipped
	}
	const steps = 3
	mixup := []string{"--set=mix.level=input", "--set=mix.hardest=3"}
	want, err := c.train(ctx, "before-copies", steps, nil, mixup...)
	if err != nil {
		return "", err
	}
	hash, err := c.train(ctx, "copies", steps, nil, append(mixup, fmt.Sprint("--devices=", n))...)
	if err != nil {
		return "", err
	}
	if err := c.checkTransfers("copies"); err != nil {
		return "", err
	}
	return sameHash(fmt.Sprintf("a run that copies images between %d devices", n), hash, want)
}

// checkTransfers returns an error if a run's worker has logged wrong sums or copies between its GPUs. The worker avoids such
// transfers, so the parameter hash does not reveal them.
func (c *checker) checkTransfers(name string) error {
	logs, err := c.readLogs(name)
	if wrong := cmp.Or(loggedMessage(logs, event.WrongSum), loggedMessage(logs, event.WrongPeerCopy)); wrong != "" {
		c.evidence.peerFault = true
		return errors.New(wrong)
	}
	return err
}

// recompute trains as a GPU does that lacks the memory for the activations of all shards of a batch: with the gradient cache, and with a
// second forward pass. The parameters must equal those of the usual run, which keeps its activations.
func (c *checker) recompute(ctx context.Context) (string, error) {
	if engine.Has(c.Engine.Name, engine.DecidesRecompute) {
		return "the " + c.Engine.Name + " engine recomputes only if it lacks memory", errSkipped
	}
	usual := c.env
	c.env = append([]string{gpumemory.EnvRecompute + "=1"}, usual...) // The variable does not affect a run without the gradient cache.
	defer func() { c.env = usual }()
	text, err := c.compareWithUndisturbed(ctx, "recompute", "a run that recomputes its activations", runSteps, "--set=batch.gradient_cache=on")
	if err != nil {
		return "", err
	}
	logs, err := c.readLogs("recompute")
	if _, kept := findEvent(logs, event.KeepsActivations); kept {
		return "", errors.New("the run has not recomputed its activations, although it was asked to")
	}
	return text, err
}
