//go:build linux

package main

import (
	"context"
	"fmt"

	"github.com/metrixml/metrix/allreduce"
	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/onednn"
	"github.com/metrixml/metrix/internal/eval/evaluate"
	"github.com/metrixml/metrix/internal/eval/split"
	"github.com/metrixml/metrix/internal/numeric/random"
	"github.com/metrixml/metrix/internal/train/headsearch"
	"github.com/metrixml/metrix/internal/train/method"
	"github.com/metrixml/metrix/internal/train/step"
	"github.com/metrixml/metrix/recipe"
	"github.com/metrixml/metrix/run"
)

// workload prepares some work for a number of cores. Its memory is kept until the program ends.
type workload func(ctx context.Context, r *recipe.Recipe, cores int) (*work, error)

// work is a prepared workload. call runs it once, and may be repeated. result returns what the calls have computed, and
// needs at least one call before it.
type work struct {
	call   func() error
	result func() ([]float32, error)
}

// withoutDownload returns overrides that give the recipe finetune its usual shapes, but random weights instead of pretrained ones.
func withoutDownload() []string {
	return []string{`model.pretrained=""`, "model.arch=vit_s14", "model.search=none", "data.fit=crop", "data.size=224", "data.resize=256", "batch.shards=2"}
}

// noise returns n numbers that are uniform between -2 and 2. The same stream gives the same numbers.
func noise(n int, stream uint64) []float32 {
	draw := random.Of(1, random.Test, stream) // The arguments are the seed, the purpose and a counter.
	x := make([]float32, n)
	for i := range x {
		x[i] = float32(draw.Range(-2, 2))
	}
	return x
}

// syntheticSplit lists 1 600 images of 32 classes. Their files do not exist.
func syntheticSplit() *dataset.Split {
	s := &dataset.Split{}
	for class := range 32 {
		s.Classes = append(s.Classes, fmt.Sprint(class))
		for i := range 50 {
			s.Images = append(s.Images, dataset.Image{Path: fmt.Sprint(class, "/", i), Class: class})
		}
	}
	return s
}

// trainingStep prepares a training step of one worker, on images that are already in memory.
func trainingStep(ctx context.Context, r *recipe.Recipe, cores int) (*work, error) {
	cpuEngine, err := onednn.Find(engine.F32)
	if err != nil {
		return nil, err
	}
	batches, err := r.NewSampler(syntheticSplit())
	if err != nil {
		return nil, err
	}
	stepConfig, err := method.StepConfig(method.Config{Recipe: r, Engine: cpuEngine, Threads: cores}, syntheticSplit(), batches)
	if err != nil {
		return nil, err
	}
	// A step always needs a ring. This one has a single rank, and so needs no transport (nil). Its run and generation are arbitrary.
	ringConfig := allreduce.DefaultConfig()
	ringConfig.Run = "cores"
	ringConfig.Generation = 1
	ringConfig.World = 1
	ring, err := allreduce.New(ringConfig, nil)
	if err != nil {
		return nil, err
	}
	trainer, err := step.New(stepConfig)
	if err != nil {
		return nil, err
	}
	if err := trainer.Initialize(); err != nil {
		return nil, err
	}
	// The one worker has rank 0, and owns all shards. The last argument is the number of rows of a shard.
	place := step.NewPlace(ring, 0, []run.Shards{{Count: stepConfig.Shards}}, stepConfig.Rows/stepConfig.Shards)
	size := stepConfig.Network.Input.Size() // the values of one image
	pixels := make([]byte, stepConfig.Rows*size)
	for i, v := range noise(len(pixels), 0) {
		pixels[i] = byte(128 + 60*v) // The values lie between 8 and 248.
	}
	// Every call trains on the items of step 0. No image replaces a broken one. Images returns the rows from lo to hi as bytes, none
	// of them mirrored, and the engine normalises them.
	batch := &step.Batch{Items: batches.Batch(0), Replaced: func() int { return 0 }}
	batch.Images = func(lo, hi int) (engine.Input, error) {
		t := r.Data.Transform()
		return engine.Input{Pixels: pixels[lo*size : hi*size], Mirrored: make([]bool, hi-lo), Mean: t.Mean, Deviation: t.Std}, nil
	}
	for _, item := range batch.Items {
		batch.Labels = append(batch.Labels, int32(item.Class))
	}
	call := func() error {
		_, err := trainer.Step(ctx, place, batch)
		batch.Step++
		return err
	}
	return &work{call, func() ([]float32, error) {
		state, err := trainer.State()
		return state.Params, err
	}}, nil
}

// embedding prepares the forward pass of one block of images on all cores. A block is the evaluate.BlockRows images that an
// evaluation embeds at once.
func embedding(_ context.Context, r *recipe.Recipe, cores int) (*work, error) {
	cpuEngine, err := onednn.Find(engine.F32)
	if err != nil {
		return nil, err
	}
	network, err := r.NewNetwork()
	if err != nil {
		return nil, err
	}
	weights := engine.NewBlocks(network, 0) // These are the arrays of weights and statistics, with room for 0 proxies.
	network.Init(weights.Weights, weights.Buffers, r.Seed)
	replica, err := cpuEngine.Open(engine.Config{Network: network, Blocks: weights, Threads: cores})
	if err != nil {
		return nil, err
	}
	images := engine.Input{Floats: noise(evaluate.BlockRows*network.Input.Size(), 0)}
	embeddings := make([]float32, evaluate.BlockRows*network.Dim)
	call := func() error {
		// The tape is the record of a forward pass. Its embeddings are copied before it is released.
		tape, err := replica.Forward(images, evaluate.BlockRows, engine.Forward{Mode: engine.Eval})
		if err == nil {
			copy(embeddings, tape.Embeddings())
			tape.Release()
		}
		return err
	}
	return &work{call, func() ([]float32, error) { return embeddings, nil }}, nil
}

// headSearch prepares the head search among whitenings, on generated features of DINOv2's size. Only four of its fits can run at a time.
func headSearch(ctx context.Context, _ *recipe.Recipe, cores int) (*work, error) {
	const dim = 384
	// The set has no test split of its own (Halved), so the default recipe decides which images train, validate and test.
	plan, err := split.New(&dataset.Set{Train: syntheticSplit(), Test: &dataset.Split{}, Halved: true}, recipe.Default())
	if err != nil {
		return nil, err
	}
	// Inner has the widths of three inner blocks, and only heads that use them can be chosen. Refits fits the final head on the
	// plan's final images. Without Stops, no head is trained by gradient descent.
	search := &headsearch.Search{Plan: plan, Dim: dim, Inner: []int{dim, dim, dim}, OnlyInner: true, Refits: true}
	// An image has the pooled features and those of three inner blocks. They are its class's centre plus noise of its own.
	const featureCount = 4 * dim
	const firstImageStream = 1000 // the lower streams are for the classes
	for i, image := range plan.Pool.Images {
		centre := noise(featureCount, uint64(image.Class))
		for k, v := range noise(featureCount, uint64(firstImageStream+i)) {
			search.Features = append(search.Features, centre[k]+3*v)
		}
	}
	// In a run, Share spreads the fits over the workers. Here they all run in this process. Each of the n fits fills width values.
	search.Share = func(ctx context.Context, _ string, n, width int, fit func(context.Context, int, []float32) error) ([]float32, error) {
		all := make([]float32, n*width)
		return all, headsearch.EachFit(ctx, cores, n, func(ctx context.Context, i int) error { return fit(ctx, i, all[i*width:][:width]) })
	}
	var found *headsearch.Result
	call := func() (err error) {
		found, err = search.Run(headsearch.WithThreads(ctx, cores))
		return err
	}
	return &work{call, func() ([]float32, error) { return found.Final, nil }}, nil // Final has the weights of the chosen head.
}
