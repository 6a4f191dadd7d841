package xla

import (
	"cmp"
	"errors"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/host"
	"github.com/metrixml/metrix/model"
)

// late holds what a fused step (fusedhead.go) downloads without keeping a device waiting. The loss and the batch statistics, called
// figures, are read once the backward pass is queued. The range of the gradients is checked a step later, or before the weights are fetched.
// That check says whether any summand was too large for an exact sum. A value of the type sum serves here only to collect the events of
// downloads, for which its method arrive waits.
type late struct {
	figures     sum         // tracks the downloads of loss and statistics
	statistics  [][]float32 // batch statistics of each forward pass; later steps reuse the memory
	passes      int         // number of forward passes with statistics in this step
	checksLater bool        // this step checks the range of its gradients later
	ranges      [2][]*sum   // range checks that are pending: of earlier steps, and of this step
	outOfRange  error

	// A buffer that is freed during its download becomes free at an unpredictable time, which shifts the addresses of later buffers
	// (copies.go). So these small buffers are kept until the figures have arrived, or until the next step replaces them.
	copying []handle
	// largest is the result of the latest range check (checkAll), and rates is the table of the latest update's hyperparameters.
	largest, rates handle
}

// countLater starts the download of the statistics of a forward pass through the backbone.
func (t *tape) countLater(allFrozen bool) error {
	if t.passes == len(t.statistics) {
		t.statistics = append(t.statistics, make([]float32, t.blocks.Statistics.Len()))
	}
	p, values := t.stages[model.Backbone], t.statistics[t.passes]
	t.passes++
	clear(values)
	// counted is the device's buffer with the batch statistics. Without one, the pass counts with zeros.
	if p.counted == nil {
		return nil
	}
	// The backbone is not trained, so its stage is released at once. The buffer is taken from it, to live until its download has ended.
	if allFrozen {
		t.copying = append(t.copying, p.counted)
		t.stages[model.Backbone].counted = nil
	}
	return startDownload(&t.figures, t.client, p.statistics.Of(values), p.counted)
}

// countInto waits for the statistics that countLater has downloaded, and adds them to the sums of a step.
func (g *gradients) countInto(b *engine.Blocks) error {
	err := g.figures.arrive()
	for _, values := range g.statistics[:g.passes] {
		copy(b.Statistics.Of(b.Sums), values)
		err = errors.Join(err, host.CountForward(b, g.training))
	}
	g.passes = 0
	g.freeCopied()
	return err
}

func (g *gradients) freeCopied() {
	g.free(g.copying...)
	g.copying = nil
}

// checkLater starts the download of the largest magnitude among the summands of a sum.
func (g *gradients) checkLater(largest handle) error {
	x := &sum{top: make([]int32, 1)}
	g.ranges[1] = append(g.ranges[1], x)
	return startDownload(x, g.client, x.top, largest)
}

// checkEarlier returns an error if an earlier step had summands out of range, which makes the weights unusable.
func (g *gradients) checkEarlier() error {
	for _, x := range g.ranges[0] {
		err := x.arrive()
		g.outOfRange = cmp.Or(g.outOfRange, err, g.check(x))
	}
	g.ranges[0] = nil
	return g.outOfRange
}

// endStep ends the present step, even if it was given up. Its pending range checks join those of earlier steps.
func (g *gradients) endStep() {
	_ = g.figures.arrive() // nobody will read the figures
	g.freeCopied()
	g.passes, g.checksLater, g.ranges = 0, false, [2][]*sum{append(g.ranges[0], g.ranges[1]...)}
}
