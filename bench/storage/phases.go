package main

import (
	"bytes"
	"context"
	"fmt"
	"image"
	"image/jpeg"
	"log/slog"
	"os"
	"sync/atomic"
	"testing/fstest"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/eval/evaluate"
	"github.com/metrixml/metrix/internal/train/loader"
	"github.com/metrixml/metrix/model"
	"github.com/metrixml/metrix/run"
	"github.com/metrixml/metrix/sampler"
)

// The traced dataset has the size that the constants classes, perClass and images give (main.go). Only the requests to the file system
// matter here, so the phases discard their results.

// These are the names of the phases from which SOP's figures follow.
const (
	listing         = "listing class folders"
	readingMetadata = "metadata of all images"
	sampling        = "sample for WebP"
	evaluation      = "evaluation"
	hashing         = "hashing"
	training        = "training"
)

// tracedSide is the side, in pixels, of the tiny images that the traced phases decode, and tracedThreads threads decode them.
const (
	tracedSide    = 8
	tracedThreads = 8
)

// writeClasses writes the traced dataset: a folder for each class, with copies of one tiny JPEG.
func writeClasses(folder string) error {
	var file bytes.Buffer
	if err := jpeg.Encode(&file, image.NewGray(image.Rect(0, 0, tracedSide, tracedSide)), nil); err != nil {
		return err
	}
	files := fstest.MapFS{}
	for n := range images {
		files[fmt.Sprintf("class%d/%d.jpg", n/perClass, n)] = &fstest.MapFile{Data: file.Bytes()}
	}
	return os.CopyFS(folder, files)
}

// runPhases does with the images what a worker and metrix data pack do. It marks the beginning of each phase in the trace.
// Each phase works on the set that the ones before have opened. The training and the test split each have half of the images.
// A pack is the dataset stored in large files.
func runPhases(ctx context.Context, folder string) error {
	var set *dataset.Set
	var files *dataset.Files // the metadata of the set's image files, which the hashing needs
	packFolder := folder + "-pack"
	train := func() error {
		_, err := loadEpoch(ctx, set.Train, tracedSide, tracedThreads)
		return err
	}
	open := func(path string) (err error) {
		set, err = dataset.Open(path, dataset.LayoutAuto)
		return err
	}
	for _, phase := range []struct {
		name  string
		items int // the classes or images by which the phase's requests are divided; 0 for none
		run   func() error
	}{
		{listing, classes, func() error { return open(folder) }},
		{readingMetadata, images, func() (err error) {
			set, files, err = dataset.NewFiles(ctx, set)
			return err
		}},
		{sampling, images / 2, func() error { // Corrections looks for WebP files in a sample, here every second image.
			set.Corrections()
			return nil
		}},
		{evaluation, images / 2, func() error { return embed(ctx, set.Test) }},
		{hashing, images, func() error {
			_, err := files.Sums(ctx, func() {}) // Sums hashes each file. The function would count its progress.
			return err
		}},
		{training, images / 2, train},
		// With Encoded, the pack stores the original files in place of their pixels.
		{"packing", 0, func() error { return dataset.Pack(ctx, packFolder, set, dataset.PackOptions{Encoded: true}) }},
		{"opening the pack", 0, func() error { return open(packFolder) }},
		{"training from a pack", images / 2, train},
	} {
		mark(phase.name, phase.items) // mark makes a system call with both values, which strace records.
		if err := phase.run(); err != nil {
			return fmt.Errorf("%s: %w", phase.name, err)
		}
	}
	return nil
}

// augmentation returns the augmentation of the SOP recipes: a random resized crop, a flip, and ImageNet's normalisation.
func augmentation(side int) *dataset.Transform {
	return &dataset.Transform{
		Size: side, Resize: side, Scale: [2]float64{0.08, 1}, Ratio: [2]float64{0.75, 4.0 / 3}, Flip: 0.5, Filter: dataset.FilterBilinear,
		Mean: [3]float32{0.485, 0.456, 0.406}, Std: [3]float32{0.229, 0.224, 0.225},
	}
}

// loadEpoch runs the data loader for one epoch, without a network, and returns the number of images that it has loaded.
func loadEpoch(ctx context.Context, split *dataset.Split, side, threads int) (int64, error) {
	// A batch has 8 classes in one shard. nil says that there are no unlabelled images.
	batches, err := sampler.New(sampler.Config{Seed: 1, Shards: 1, Classes: 8, Images: perClass}, split.ByClass(), nil)
	if err != nil {
		return 0, err
	}
	// A cache of 0 bytes keeps nothing, so every image is read from its file. The loader counts the images in Loaded.
	src := &loader.Source{
		Sampler: batches, Split: split, Images: split.Cache(0), Transform: augmentation(side),
		Threads: threads, Logger: slog.Default(), Loaded: new(atomic.Int64),
	}
	steps := run.Step(len(split.Images) / batches.Rows())
	// The loader loads the rows [0, Rows) of each batch, as one shard of Rows rows, for the steps [0, steps).
	l := loader.Start(ctx, src, 0, batches.Rows(), batches.Rows(), 0, steps)
	defer l.Close()
	for range steps {
		_, recycle, err := l.Next(ctx)
		if err != nil {
			return 0, err
		}
		recycle() // This gives the batch's memory back to the loader.
	}
	return src.Loaded.Load(), nil
}

// embed loads a split as an evaluation does, for a network without outputs.
func embed(ctx context.Context, split *dataset.Split) error {
	network := &model.Network{Input: model.Shape{C: 3, H: tracedSide, W: tracedSide}}
	e := evaluate.Embedder{Replica: idleReplica{}, Network: network, Transform: augmentation(tracedSide), Threads: tracedThreads}
	// Embed takes the images [0, len). It needs no destination, since the embeddings have no values.
	return e.Embed(ctx, nil, split, 0, len(split.Images))
}

// idleReplica and emptyTape stand in for an engine, and compute nothing. The embedded interfaces are nil, so a call of any
// other method panics.
type idleReplica struct{ engine.Replica }

func (idleReplica) Forward(engine.Input, int, engine.Forward) (engine.Tape, error) {
	return emptyTape{}, nil
}

type emptyTape struct{ engine.Tape }

func (emptyTape) Embeddings() []float32 { return nil }
func (emptyTape) Release()              {}
