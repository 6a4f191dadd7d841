package app

import (
	"context"
	"io"

	"github.com/metrixml/metrix/internal/command"
	"github.com/metrixml/metrix/internal/results/scoring"
)

// TrainOptions say what Train does. They are the argument and the flags of `metrix train`.
type TrainOptions struct {
	// Recipe is a recipe file, or the name of a built-in recipe. If it is empty, a head search is run on a pretrained model, or,
	// if From is set, all layers are fine-tuned.
	Recipe string
	// Data is a folder, a table or a pack of labelled images. A recipe may name its own.
	Data string
	// Out is the output folder, which must be given. embed.Open takes it as the model.
	Out string
	// From is a run or a pretrained model to start from.
	From string
	// Set overrides keys of the recipe, each as "key=value".
	Set []string
	// Resume continues the run in Out.
	Resume bool
	// Log gets what the command prints; nil discards it.
	Log io.Writer
}

// Result is the content of a run's result.json. These are the fields that most programs read:
//
//	Test           *retrieval.Metrics  scores on the test images; nil if nothing was tested
//	TestKnown      *retrieval.Metrics  scores on seen classes, if the test images have both seen and unseen classes
//	TestNew        *retrieval.Metrics  scores on unseen classes, under the same condition
//	Finished       bool                all stages have ended
//	Steps          run.Step            steps that were trained
//	TrainSeconds   float64             how long these steps took
//	ParameterHash  string              identifies the trained weights
//	Refit          *Result             the run on all images, whose model is the final one; nil without a refit
//
// docs/reference/outputs.md describes the file.
type Result = scoring.Result

// Train does what `metrix train` does, with one worker in this process, and trains the same model bit for bit. It handles no
// signals. When ctx ends, it writes a checkpoint and returns the error of ctx.
func Train(ctx context.Context, o TrainOptions) (*Result, error) {
	return command.Library{Recipe: o.Recipe, Data: o.Data, Out: o.Out, From: o.From, Set: o.Set, Resume: o.Resume, Log: o.Log}.Train(ctx)
}
