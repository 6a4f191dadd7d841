package worker

import (
	"context"

	"github.com/metrixml/metrix/checkpoint"
	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/training/evaluate"
	"github.com/metrixml/metrix/retrieval"
	"github.com/metrixml/metrix/run"
)

// method is how a run leads from its initial model to its best one: by training steps, or by a head search. Membership, evaluations,
// the step log and checkpoints are the same for both.
type method interface {
	// begin readies a generation. advance then leads to the state of the next step, until end is called.
	begin(ctx context.Context, g *generation) (advance func() error, end func(), err error)
	// embed returns the images that the state at hand is evaluated on, with their embeddings.
	embed(ctx context.Context, g *generation) (embedded, error)
	// calibrate adds the threshold for "unknown" to their evaluation, and what else the method knows.
	calibrate(ctx context.Context, g *generation, e *Evaluation, of embedded) error
	// test scores the best model on the test images.
	test(ctx context.Context, g *generation) (*evaluate.Findings, error)
	// heads are the tensors that a checkpoint has beside the network.
	heads() []checkpoint.Tensor
	// fitted returns the sums of the images that the model is fitted on after step 0, given those of all, as dataset.Files orders them.
	fitted(sums []uint64) []uint64
	// used returns those of some images, by their place in that order, that the first steps of the run have read.
	used(images []int, steps run.Step) []int
}

// embedded is a split with its embeddings. Its first known queries are of classes that are trained on.
type embedded struct {
	split *dataset.Split
	rows  retrieval.Rows
	known int
}
