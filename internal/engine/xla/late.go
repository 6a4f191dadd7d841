package xla

import (
	"cmp"
	"errors"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/host"
	"github.com/metrixml/metrix/model"
)

// late is what a fused step (fusedhead.go) downloads without keeping a device waiting. Loss and batch statistics are read once the backward
// pass is queued. The range of the gradients is checked a step later, or before the weights are fetched.
type late struct {
	figures    sum         // has the copies of loss and statistics
	statistics [][]float32 // of each forward pass; later steps use their memory again
	passes     int         // that have statistics in this step
	lagging    bool        // this step checks its range later
	ranges     [2][]*sum   // of the last step, and of this one
	outOfRange error

	// A buffer that is freed during its copy becomes free at any time, which shifts the addresses of later ones (copies.go). So these small
	// ones stay until the figures have arrived, or until the next step replaces them.
	copying        []handle
	largest, rates handle
}

// countLater starts the download of the statistics of a forward pass through the backbone.
func (t *tape) countLater(still bool) error {
	if t.passes == len(t.statistics) {
		t.statistics = append(t.statistics, make([]float32, t.blocks.Statistics.Len()))
	}
	p, values := t.stages[model.Backbone], t.statistics[t.passes]
	t.passes++
	clear(values)
	if p.counted == nil {
		return nil
	}
	if still { // the stage is released at once
		t.copying = append(t.copying, p.counted)
		t.stages[model.Backbone].counted = nil
	}
	return travel(&t.figures, t.client, p.statistics.Of(values), p.counted)
}

// countInto adds these statistics to the sums of a step.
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
	return travel(x, g.client, x.top, largest)
}

// checkEarlier refuses the weights if an earlier step had summands out of range.
func (g *gradients) checkEarlier() error {
	for _, x := range g.ranges[0] {
		err := x.arrive()
		g.outOfRange = cmp.Or(g.outOfRange, err, g.check(x))
	}
	g.ranges[0] = nil
	return g.outOfRange
}

// endStep makes the step an earlier one, also if it was given up.
func (g *gradients) endStep() {
	_ = g.figures.arrive() // which nobody will read
	g.freeCopied()
	g.passes, g.lagging, g.ranges = 0, false, [2][]*sum{append(g.ranges[0], g.ranges[1]...)}
}
