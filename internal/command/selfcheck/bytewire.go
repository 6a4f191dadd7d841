package selfcheck

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
)

const (
	// byteSteps is the number of steps up to and including the first whose gradients train.wire byte scales. The earlier steps are
	// the same as with train.wire short.
	byteSteps = 4
	// byteTolerance bounds the relative error of Adam's first moment after those steps. Rounding to a byte changes it by about 0.02.
	byteTolerance = 0.1
)

// byteWire compares a run with train.wire byte against a run with short, and checks that the first is reproducible. train.wire is the
// format in which workers exchange gradients. An error of 0 fails too, since the gradients were then not rounded to bytes.
func (c *checker) byteWire(ctx context.Context) (string, error) {
	if !engine.MayHave(c.Engine.Name, engine.ScalesGradients) {
		return "the " + c.Engine.Name + " engine has no train.wire byte", errSkipped
	}
	_, want, err := c.firstMoment(ctx, "wire-short", "short")
	if err != nil {
		return "", err
	}
	hash, got, err := c.firstMoment(ctx, "wire-byte", "byte")
	if err != nil {
		return "", err
	}
	relative := relativeError(got, want)
	if !(relative > 0 && relative <= byteTolerance) { // The negation also catches NaN.
		return "", fmt.Errorf("with train.wire byte, the relative error of Adam's first moment against short is %.2g; it must be above 0 and at most %g", relative, byteTolerance)
	}
	again, _, err := c.firstMoment(ctx, "wire-byte-again", "byte")
	if err != nil {
		return "", err
	}
	text, err := sameHash("a second run", again, hash)
	return fmt.Sprintf("relative error against short: %.2g; %s", relative, text), err
}

// firstMoment trains with a value of train.wire, and returns the parameter hash and Adam's first moment.
func (c *checker) firstMoment(ctx context.Context, name, wire string) (hash string, moment []float32, err error) {
	hash, err = c.train(ctx, name, byteSteps, nil, "--set=train.wire="+wire)
	if err != nil {
		return "", nil, err
	}
	_, files, err := checkpoint.Load(filepath.Join(rundir.Checkpoints(filepath.Join(c.dir, name)), fmt.Sprintf("step-%08d", byteSteps)))
	if err != nil {
		return "", nil, err
	}
	for _, t := range files["optimizer"] {
		if t.Name == "mean" {
			return hash, t.Data, nil
		}
	}
	return "", nil, errors.New("the checkpoint has no first moment")
}
