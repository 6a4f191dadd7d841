package finetune

import (
	"context"
	"slices"

	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/train/method"
)

// Hook extends the stages of training. Any of its functions may be nil. All ranks call them, and call them again if a stage is repeated.
type Hook struct {
	// Update wraps the update from g.Step to the next step. If it or next fails, it must leave the model as it was. An update cannot be
	// undone, so what can fail belongs before next.
	Update Wrapper
	// Embed wraps the embedding of the evaluation images. It must leave the model as it was.
	Embed Wrapper
	// Evaluated adds to a scored evaluation. If it reports that the evaluation is final, no later hook runs, and no threshold is fitted.
	Evaluated func(ctx context.Context, g *method.Group, e *scoring.Evaluation, of method.Embedded) (final bool, err error)
}

// Wrapper calls next, which is a stage with the later hooks around it.
type Wrapper func(ctx context.Context, g *method.Group, next func() error) error

// builtInHooks lists the hooks of every run, the outermost first. Each does nothing unless the recipe asks for it.
func (f *fineTuning) builtInHooks() []Hook {
	return []Hook{
		{Update: f.withFinalWhitening},
		{Update: f.withInitialHead},
		{Update: f.withInitialProxies},
		{Embed: f.withInitialProjection},
		{Evaluated: f.keepParent},
		{Evaluated: f.scoreSizes},
	}
}

// around calls a stage within the wrappers that the hooks have for it.
func (f *fineTuning) around(ctx context.Context, g *method.Group, wrapperOf func(Hook) Wrapper, stage func() error) error {
	for _, h := range slices.Backward(f.hooks) {
		wrap := wrapperOf(h)
		if wrap == nil {
			continue
		}
		next := stage
		stage = func() error { return wrap(ctx, g, next) }
	}
	return stage()
}
