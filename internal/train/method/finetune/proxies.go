package finetune

import (
	"context"
	"fmt"
	"slices"

	"github.com/metrixml/metrix/internal/eval/evaluate"
	"github.com/metrixml/metrix/internal/message/progress"
	"github.com/metrixml/metrix/internal/numeric/bulk"
	"github.com/metrixml/metrix/internal/numeric/parallel"
	"github.com/metrixml/metrix/internal/train/headsearch"
	"github.com/metrixml/metrix/internal/train/method"
)

// meanBlock is how many classes are embedded at a time, which bounds the memory. Another value may change results.
const meanBlock = 4096

// withInitialProxies calls update, and before the first step puts the proxies at the class means. Until then they are zeros, as an
// untrained head is. They are reset to zeros if the step fails.
func (f *fineTuning) withInitialProxies(ctx context.Context, g *method.Group, update func() error) error {
	if g.Step > 0 || !headsearch.StartsAtClassMeans(f.Recipe) {
		return update()
	}
	// The slices of state are those of the trainer, which must be told with Written after each change to them.
	state, err := f.Steps.State()
	if err != nil {
		return err
	}
	if !evaluate.IsZero(state.Proxies) { // an earlier run has trained them
		return update()
	}
	err = f.fitProxies(ctx, g, state.Proxies)
	if err == nil {
		f.Steps.Written()
		f.Log.Info("the proxies are initialised with the class means")
		err = update()
	}
	if err != nil {
		bulk.Clear(state.Proxies)
		f.Steps.Written()
	}
	return err
}

// fitProxies writes the class means of the current model to dst.
func (f *fineTuning) fitProxies(ctx context.Context, g *method.Group, dst []float32) error {
	ctx = f.Monitor.WithProgress(ctx)
	dim := f.Network.Dim
	// centers is the number of proxies of one class. sample has, for each class, the images whose mean is taken.
	centers := f.Loss.NumProxies(1)
	sample := headsearch.MeanSample(f.Train.ByClass())
	countClasses := progress.Begin(ctx, "class means computed", len(sample))
	for first := 0; first < len(sample); first += meanBlock {
		block := sample[first:min(first+meanBlock, len(sample))]
		// The progress of embedding within blockCtx advances the count of classes, and endBlock counts the rest.
		blockCtx, endBlock := progress.Part(ctx, countClasses, len(block))
		embeddings, err := f.embedClasses(blockCtx, g, block)
		if err != nil {
			return fmt.Errorf("initialising the proxies: %w", err)
		}
		parallel.For(f.Threads, len(embeddings)*centers, func(_, i int) {
			// The proxies of a class are adjacent. i counts those of this block, and proxy those of all classes.
			proxy := first*centers + i
			headsearch.MeanProxy(dst[proxy*dim:][:dim], embeddings[i/centers], f.Recipe.Seed, proxy, len(dst)/dim)
		})
		endBlock()
	}
	return nil
}

// embedClasses returns the embeddings of some training images, by class.
func (f *fineTuning) embedClasses(ctx context.Context, g *method.Group, classes [][]int) ([][]float32, error) {
	images := f.Train.Select(slices.Concat(classes...))
	if err := f.GatherFeaturesOf(ctx, g, images); err != nil {
		return nil, err
	}
	rows, err := f.Embed(ctx, g, images, "embeddings for the proxies")
	if err != nil {
		return nil, err
	}
	byClass := make([][]float32, len(classes))
	rest := rows.X
	for class, members := range classes {
		byClass[class] = rest[:len(members)*rows.Dim]
		rest = rest[len(members)*rows.Dim:]
	}
	return byClass, nil
}
