package progress

import "context"

// The stages of a run. Each has any number of phases.
const (
	Starting          = "starting workers"
	ReadingData       = "reading data"
	FeatureExtraction = "feature extraction"
	HeadSearch        = "head search"
	Training          = "training"
	Evaluation        = "evaluation"
	Test              = "test"
	Refit             = "refit"
	Writing           = "writing"
)

// Steps is what the stage Training counts.
const Steps = "steps"

// Enter reports that a stage begins, with a status that counts nothing. The phases that follow belong to that stage.
func Enter(ctx context.Context, stage string) {
	if show := showFunc(ctx); show != nil {
		show(Status{Stage: stage})
	}
}
