package selfcheck

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"github.com/metrixml/metrix/internal/engines"
	"github.com/metrixml/metrix/internal/event"
	"github.com/metrixml/metrix/internal/gpumemory"
)

// copies trains with input mixup on all GPUs, which copies images between them, and compares that with one GPU. Without GPUs, two virtual
// devices take their place.
func (c *checker) copies(ctx context.Context) (string, error) {
	n := 2
	if engines.IsGPU(c.Engine.Name) {
		n = engines.Visible()
	}
	if c.Engine.Name != "xla" || n < 2 {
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
	logs, err := c.readLogs("copies")
	if err != nil {
		return "", err
	}
	if wrong := logged(logs, event.WrongPeerCopy); wrong != "" { // the run has avoided such copies, so its hash does not show them
		return "", errors.New(wrong)
	}
	return sameHash(fmt.Sprintf("a run that copies images between %d devices", n), hash, want)
}

// recompute trains as a GPU does that lacks the memory for the activations of all shards, and compares that with the fused run.
func (c *checker) recompute(ctx context.Context) (string, error) {
	if c.Engine.Name == "cuda" {
		return "the cuda engine recomputes only if it lacks memory", errSkipped
	}
	usual := c.env
	c.env = append([]string{gpumemory.EnvRecompute + "=1"}, usual...) // which leaves a run without the gradient cache as it is
	defer func() { c.env = usual }()
	text, err := c.reproduce(ctx, "recompute", "a run that recomputes its activations", runSteps, "--set=batch.gradient_cache=on")
	if err != nil {
		return "", err
	}
	logs, err := c.readLogs("recompute")
	if bytes.Contains(logs, []byte("the gradient cache is skipped")) {
		return "", errors.New("the run has not recomputed its activations, although it was asked to")
	}
	return text, err
}
