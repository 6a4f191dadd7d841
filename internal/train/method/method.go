package method

import (
	"context"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/eval/evaluate"
	"github.com/metrixml/metrix/internal/eval/split"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/internal/train/step"
	"github.com/metrixml/metrix/retrieval"
	"github.com/metrixml/metrix/run"
)

// Method is how a run leads from its initial model to its best one.
type Method interface {
	// Start readies the method for a group. The caller closes the Stepper before it starts again.
	Start(ctx context.Context, g *Group) (Stepper, error)
	// Evaluate embeds the evaluation images with the current model, and calls score. It adds the threshold for "unknown", and what else it knows.
	Evaluate(ctx context.Context, g *Group, score func(Embedded) (*scoring.Evaluation, error)) (*scoring.Evaluation, error)
	// Test embeds the test images with the best model, and calls score to complete its findings. It need not, if it has nothing to add.
	Test(ctx context.Context, g *Group, best scoring.Selection, score func(*evaluate.Findings, Embedded) error) (*evaluate.Findings, error)

	// Heads are the tensors that the checkpoint of a step has beside the network.
	Heads(at run.Step) []checkpoint.Tensor
	// Fitted returns the sums of the images that the model is fitted on after step 0, given those of all, as dataset.Files orders them.
	Fitted(sums []uint64) []uint64
	// Used returns those of some images, by their place in that order, that the first steps of the run have read.
	Used(images []int, steps run.Step) []int
}

// Stepper takes steps with one group.
type Stepper interface {
	// Advance leads from the model of g.Step to that of the next step.
	Advance(ctx context.Context, g *Group) (step.Outcome, error)
	Close()
}

// Embedded is a split with its embeddings.
type Embedded struct {
	Split *dataset.Split
	Rows  retrieval.Rows
	Known int // its first so many queries are of classes that are trained on
}

// Monitor is told what a method does. Nothing that it does changes a result.
type Monitor interface {
	// WithProgress returns a context whose long phases are shown (package progress).
	WithProgress(ctx context.Context) context.Context
	// WithLiveness returns a context whose Err counts as a sign of life. A long computation without one counts as a hang.
	WithLiveness(ctx context.Context) context.Context
	// TimeStep calls load and then compute, and times them.
	TimeStep(ctx context.Context, load func() error, compute func(context.Context) error) error
	// EndPhase and BeginPhase are step.Config.Phase and step.Config.Begin.
	EndPhase(name string)
	BeginPhase(what string, total int) (add func(n int))
}

// Checkpoints are the models that a run saves.
type Checkpoints interface {
	// HoldInitial copies the current model, to be saved as that of step 0.
	HoldInitial() error
	// ReplaceInitial has the model of another run saved as that of step 0. The tensors then belong to the callee.
	ReplaceInitial(m checkpoint.Manifest, tensors []checkpoint.Tensor, record *split.Record)
	// Readable reports whether a rank may have the best model, and so should look for it.
	Readable(rank run.Rank) bool
	// FindBest returns the folder of the best model, which is of a step.
	FindBest(at run.Step) (path string, err error)
}
