package xla

import (
	"cmp"
	"errors"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/host"
	"github.com/metrixml/metrix/model"
)

// lateDownloads holds what a fused step (fusion.go) downloads without keeping a device waiting. The loss and the batch statistics are
// read once the backward pass is queued. A range check says whether a summand was too large for an exact sum. Its result is read a step
// later, or before the weights are fetched.
//
// The type gradients embeds this struct, and a tape reaches it through its replica. So its fields appear below as those of g and of t.
type lateDownloads struct {
	resultDownloads pendingEvents // the downloads of loss and statistics
	statistics      [][]float32   // batch statistics of each forward pass; later steps reuse the memory
	countedPasses   int           // number of forward passes with statistics in this step
	checksLater     bool          // this step checks the range of its gradients later
	// earlierChecks and stepChecks are the pending range checks of earlier steps and of this step. Each sum has only hostLargest.
	earlierChecks, stepChecks []*exactSum
	outOfRange                error // the first failure of these checks

	// A buffer that is freed during its download becomes free at an unpredictable time, which shifts the addresses of later buffers
	// (copies.go). So these small buffers are kept until the downloads have ended, or until the next step replaces them.
	freeLater       []handle
	latestLargest   handle // the result of the latest range check on the device
	hyperparameters handle // the table of the latest update's hyperparameters
}

// downloadStatisticsLater starts the download of the statistics of a forward pass through the backbone. allFrozen says that no
// layer of the backbone is trained.
func (t *tape) downloadStatisticsLater(allFrozen bool) error {
	// Each pass of the step gets its own vector on the host.
	if t.countedPasses == len(t.statistics) {
		t.statistics = append(t.statistics, make([]float32, t.blocks.Statistics.Len()))
	}
	backbone := t.stages[model.Backbone]
	values := t.statistics[t.countedPasses]
	t.countedPasses++
	clear(values)
	// A pass without live batch norms counts with zeros.
	if backbone.batchStatistics == nil {
		return nil
	}
	// A backbone that is not trained has its stage released at once. The buffer is taken from the tape, to live until its download has ended.
	if allFrozen {
		t.freeLater = append(t.freeLater, backbone.batchStatistics)
		t.stages[model.Backbone].batchStatistics = nil
	}
	return startDownload(&t.resultDownloads, t.client, backbone.statistics.Of(values), backbone.batchStatistics)
}

// addLateStatistics waits for the statistics that downloadStatisticsLater has downloaded, and adds them to the sums of a step.
func (g *gradients) addLateStatistics(b *engine.Blocks) error {
	err := g.resultDownloads.await()
	for _, values := range g.statistics[:g.countedPasses] {
		// CountForward takes the statistics of one pass from b.Sums, and adds them to the exact sums.
		copy(b.Statistics.Of(b.Sums), values)
		err = errors.Join(err, host.CountForward(b, g.training))
	}
	g.countedPasses = 0
	g.freeCopied()
	return err
}

// freeCopied frees the buffers in freeLater. Their downloads must have ended.
func (g *gradients) freeCopied() {
	g.free(g.freeLater...)
	g.freeLater = nil
}

// checkLater starts the download of the largest magnitude among the summands of a sum.
func (g *gradients) checkLater(largest handle) error {
	x := &exactSum{hostLargest: make([]int32, 1)}
	g.stepChecks = append(g.stepChecks, x)
	return startDownload(&x.downloads, g.client, x.hostLargest, largest)
}

// checkEarlier returns an error if an earlier step had summands out of range, which makes the weights unusable.
func (g *gradients) checkEarlier() error {
	for _, x := range g.earlierChecks {
		err := x.awaitDownloads()
		g.outOfRange = cmp.Or(g.outOfRange, err, g.checkRange(x))
	}
	g.earlierChecks = nil
	return g.outOfRange
}

// endStep ends the present step, even if it was given up. Its pending range checks join those of earlier steps.
func (g *gradients) endStep() {
	_ = g.resultDownloads.await() // nobody will read the loss and the statistics
	g.freeCopied()
	g.countedPasses, g.checksLater = 0, false
	g.earlierChecks = append(g.earlierChecks, g.stepChecks...)
	g.stepChecks = nil
}
