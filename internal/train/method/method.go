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

// Method is how a run gets from its initial model to its best one.
type Method interface {
	// Start readies the method for a group. The caller closes the Stepper before it starts again.
	Start(ctx context.Context, g *Group) (Stepper, error)
	// Evaluate embeds the evaluation images with the current model, and calls score. It adds the threshold for "unknown" and the method's
	// other results to the evaluation.
	Evaluate(ctx context.Context, g *Group, score func(Embedded) (*scoring.Evaluation, error)) (*scoring.Evaluation, error)
	// Test embeds the test images with the best model, and calls score to complete its findings. It may skip both if it has nothing to add.
	Test(ctx context.Context, g *Group, best scoring.Selection, score func(*evaluate.Findings, Embedded) error) (*evaluate.Findings, error)

	// Heads returns the tensors that the checkpoint of a step has beside the network.
	Heads(at run.Step) []checkpoint.Tensor
	// Fitted returns the hashes of the images that the run's steps fit the model on, given the hashes of all images in the order of
	// dataset.Files. The checkpoints after step 0 record them as images that the model has seen.
	Fitted(hashes []uint64) []uint64
	// Used filters images, and keeps those that the run has read within its first steps. An image is given by its index in
	// dataset.Files.
	Used(images []int, steps run.Step) []int
}

// Stepper takes steps with one group.
type Stepper interface {
	// Advance takes the model from g.Step to the next step.
	Advance(ctx context.Context, g *Group) (step.Outcome, error)
	Close()
}

// Embedded is a split with its embeddings.
type Embedded struct {
	Split *dataset.Split
	Rows  retrieval.Rows
	Known int // number of leading queries whose classes are trained on
}

// Monitor is told what a method does. Nothing that it does changes a result.
type Monitor interface {
	// WithProgress returns a context in which long phases show their progress (package progress).
	WithProgress(ctx context.Context) context.Context
	// WithLiveness returns a context whose Err counts as a sign of life. A long computation without such a sign counts as a hang.
	WithLiveness(ctx context.Context) context.Context
	// TimeStep calls load and then compute, and times them.
	TimeStep(ctx context.Context, load func() error, compute func(context.Context) error) error
	// EndPhase is called at the end of each timed part of a step, with its name, such as "forward".
	EndPhase(name string)
	// BeginPhase is called before long work outside a step, which consists of total units. The work reports the units that it has
	// done by calling add. BeginPhase is not the counterpart of EndPhase.
	BeginPhase(what string, total int) (add func(n int))
}

// Checkpoints are the models that a run saves.
type Checkpoints interface {
	// HoldInitial copies the current model, to be saved as the model of step 0.
	HoldInitial() error
	// ReplaceInitial takes the model of another run, to be saved as the model of step 0. Its tensors then belong to the callee.
	ReplaceInitial(ParentModel)
	// Readable reports whether a rank may be able to read the best model, and so should look for it.
	Readable(rank run.Rank) bool
	// FindBest returns the folder of the best model, which is the model of the step at.
	FindBest(at run.Step) (path string, err error)
}

// ParentModel is the model that an earlier run has delivered.
type ParentModel struct {
	Manifest    checkpoint.Manifest
	Tensors     []checkpoint.Tensor
	BeforeRefit []checkpoint.Tensor // the tensors of the file split.ModelBeforeRefit; nil for most models
	Record      *split.Record       // the images that the model has seen
}
