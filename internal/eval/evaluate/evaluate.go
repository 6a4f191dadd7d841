// Package evaluate embeds splits and prepares their rows for package retrieval, both for workers, which share a split, and for
// commands, which embed one alone. It also predicts classes (Classifier), calibrates the threshold below which a prediction is
// "unknown" (Searches), and finds the caveats of a run's test scores (Conclude).
//
// Workers embed whole blocks of images, without padding. Each scores its share of the queries against all embeddings, and the per-query
// scores are gathered, so metrics are bitwise reproducible. If earlier evaluations use a sample of the queries, the last one scores
// that sample too.
//
// A split.Plan divides the pool, which is all labelled images of a dataset, into training, validation and test images. Its test is
// given if the dataset has it, and drawn if the run has held it out. A group is a set of related images, such as the frames of one
// recording. Known classes were trained on. An impostor is a query whose class the gallery lacks. A refit trains the tested model
// again with the held-out images included.
package evaluate

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/eval/featurecache"
	"github.com/metrixml/metrix/internal/message/progress"
	"github.com/metrixml/metrix/internal/numeric/dtype"
	"github.com/metrixml/metrix/internal/numeric/random"
	"github.com/metrixml/metrix/metrix"
	"github.com/metrixml/metrix/model"
	"github.com/metrixml/metrix/recipe"
	"github.com/metrixml/metrix/retrieval"
)

// BlockRows is the number of images that are embedded at once. An image's embedding is bit-identical on every worker if the other
// images of its block are the same. So a split must be shared among workers in whole blocks.
const BlockRows = 32

// Embedder embeds images with a replica, which is an engine's copy of the network with its weights. Its calls must not overlap if it
// has a Cache or Pixels.
type Embedder struct {
	Replica   engine.Replica
	Network   *model.Network
	Transform *dataset.Transform // turns a decoded image into the network's input
	Threads   int                // goroutines that decode images
	// Features asks for the features that the network's backbone passes to its head, instead of embeddings.
	Features bool
	// Frozen runs the network as a training step with frozen batch norm does, which can round differently from an evaluation.
	Frozen bool
	// Cache, if not nil, stores the features of this network's backbone by the content hash of each image. They are computed in the
	// mode engine.Eval.
	Cache       *featurecache.Rows
	cacheFailed bool // writing to Cache has failed, and a warning was logged
	// Pixels, if not nil, is the buffer for the images in flight. Successive calls grow and reuse it.
	Pixels *[]float32
}

// Width is the number of values that the embedder returns for an image.
func (e *Embedder) Width() int {
	if e.Features {
		return e.Network.Features.Size()
	}
	return e.Network.Dim
}

// Embed writes the embeddings of images [lo, hi) of a split to dst, (hi-lo) x Width values. An image that is to be left out of the
// scores gets a row of zeros; see Queries.
func (e *Embedder) Embed(ctx context.Context, dst []float32, split *dataset.Split, lo, hi int) error {
	return e.EmbedShare(ctx, dst, split, indexRange(lo, hi))
}

// EmbedShare is like Embed, for any list of images, such as one worker's share of a split.
func (e *Embedder) EmbedShare(ctx context.Context, dst []float32, split *dataset.Split, images []int) error {
	return e.embedImages(ctx, dst, split, images, progress.BeginShare(ctx, "images embedded", len(images)))
}

// EmbedImages is like EmbedShare, but reports no progress.
func (e *Embedder) EmbedImages(ctx context.Context, dst []float32, split *dataset.Split, images []int) error {
	return e.embedImages(ctx, dst, split, images, func(int) {})
}

// embedImages embeds the listed images of a split, through the cache if there is one. It calls loaded(1) for each image that it has
// loaded or found in the cache.
func (e *Embedder) embedImages(ctx context.Context, dst []float32, split *dataset.Split, images []int, loaded func(n int)) error {
	// EmbedSource (cached.go) knows an image by its place i in the list. Sum is its content hash, and Intact says that no substitute
	// has replaced a broken image. Prefetch and PrefetchSums announce the images that will soon be loaded or hashed. split.Eval
	// prepares an image for an evaluation, and Persistently repeats that if the disk or the network fails.
	err := e.EmbedSource(ctx, dst, len(images), Source{
		Sum:          func(i int) (string, error) { return split.Sum(images[i]) },
		Intact:       func(i int) bool { return split.Replaced(images[i]) == nil && split.Lost(images[i]) == nil },
		Cached:       func(int) { loaded(1) },
		Prefetch:     func(places []int) func() { return split.Prefetch(pick(images, places)) },
		PrefetchSums: func(places []int) func() { return split.PrefetchSums(pick(images, places)) },
		Load: func(ctx context.Context, pixels []float32, i int) error {
			defer loaded(1)
			return dataset.Persistently(ctx, func() error { return split.Eval(pixels, images[i], e.Transform) })
		},
		LoadBytes: func(ctx context.Context, pixels []byte, i int) error {
			defer loaded(1)
			return dataset.Persistently(ctx, func() error { return split.EvalBytes(pixels, images[i], e.Transform) })
		},
	})
	// A lost image is a broken test image, for which a white one was embedded. A row of zeros keeps it out of the scores.
	for i, imageIndex := range images {
		if split.Lost(imageIndex) != nil {
			clear(dst[i*e.Width() : (i+1)*e.Width()])
		}
	}
	return err
}

// pick returns the entries of a list of images at the given indices.
func pick(images, places []int) []int {
	picked := make([]int, len(places))
	for k, place := range places {
		picked[k] = images[place]
	}
	return picked
}

// indexRange returns the integers in [lo, hi).
func indexRange(lo, hi int) []int {
	all := make([]int, hi-lo)
	for i := range all {
		all[i] = lo + i
	}
	return all
}

// IsZero reports whether a row is all zeros. No embedding is, since embeddings have unit length.
func IsZero(row []float32) bool {
	return !slices.ContainsFunc(row, func(v float32) bool { return v != 0 })
}

// EmbedEach writes the embeddings of n images to dst, n x Width values. load writes the pixels of image i,
// as Transform.Eval does; it is called by several goroutines. While accelerators compute, the next images are loaded.
func (e *Embedder) EmbedEach(ctx context.Context, dst []float32, n int, load func(ctx context.Context, pixels []float32, i int) error) error {
	return e.embedEach(ctx, dst, n, false, func(ctx context.Context, pixels engine.Input, i int) error { return load(ctx, pixels.Floats, i) })
}

// embedEach is like EmbedEach, but load writes bytes instead of floats if asBytes is set.
func (e *Embedder) embedEach(ctx context.Context, dst []float32, n int, asBytes bool, load func(context.Context, engine.Input, int) error) error {
	inputSize := e.Network.Input.Size()
	roundRows := BlockRows * engine.Devices(e.Replica) // A round embeds a block on each device.
	buffers, bufferMemory := e.buffers(n, roundRows, asBytes)
	if asBytes && n >= minRoundsToPageLock*roundRows {
		unlock := e.pageLock(bufferMemory)
		defer unlock()
	}
	// Each round loads into one buffer while the previous round may still compute from the other.
	var computing errgroup.Group
	for first := 0; first < n; first += roundRows {
		round := first / roundRows
		rows, pixels := min(roundRows, n-first), buffers[round%len(buffers)]
		loadErr := ctx.Err()
		if loadErr == nil {
			loading, loadCtx := errgroup.WithContext(ctx)
			loading.SetLimit(e.Threads)
			for i := range rows {
				loading.Go(func() error { return load(loadCtx, pixels.Slice(i, i+1, inputSize), first+i) })
			}
			loadErr = loading.Wait()
		}
		// The previous round is awaited even if loading has failed, since it writes to dst.
		if err := cmp.Or(computing.Wait(), loadErr); err != nil {
			return err
		}
		e.startBlocks(&computing, dst[first*e.Width():], pixels, rows, first)
		// With a single buffer, the computation must end before the next round loads.
		if len(buffers) == 1 {
			if err := computing.Wait(); err != nil {
				return err
			}
		}
	}
	return computing.Wait()
}

// buffers returns the input buffers for n images, of which roundRows are embedded at a time, and the memory behind them. Accelerators
// get a second buffer, which is filled while they compute.
func (e *Embedder) buffers(n, roundRows int, asBytes bool) (all []engine.Input, memory []byte) {
	rows, numBuffers := min(roundRows, max(n, 1)), 1
	floatsPerBuffer := rows * e.Network.Input.Size()
	if asBytes {
		// The buffer is made of float32 values, each of which holds four bytes.
		floatsPerBuffer = (floatsPerBuffer + 3) / 4
	}
	if len(engine.Accelerators(e.Replica)) > 0 && n > roundRows {
		numBuffers = 2
	}
	backing := cmp.Or(e.Pixels, new([]float32))
	*backing = slices.Grow((*backing)[:0], numBuffers*floatsPerBuffer)[:numBuffers*floatsPerBuffer]
	for floats := range slices.Chunk(*backing, floatsPerBuffer) {
		x := engine.Input{Floats: floats}
		if asBytes {
			// The engine normalises bytes itself, with Mean and Deviation. No image is mirrored.
			x = engine.Input{Pixels: dtype.Bytes(floats), Mirrored: make([]bool, rows), Mean: e.Transform.Mean, Deviation: e.Transform.Std}
		}
		all = append(all, x)
	}
	return all, dtype.Bytes(*backing)
}

// minRoundsToPageLock is how often the buffers must be filled for page-locking them to cost less than the copies that it saves.
const minRoundsToPageLock = 16

// pageLock page-locks memory, so that accelerators can read it without the host's help. Locking it once serves all of them.
func (e *Embedder) pageLock(memory []byte) (unlock func()) {
	for _, a := range engine.Accelerators(e.Replica) {
		if device, ok := a.(engine.PixelLocker); ok {
			return device.LockPixels(memory)
		}
	}
	return func() {}
}

// startBlocks begins to embed a block of images on each device, in goroutines of computing. pixels and dst must not change until
// these have ended. first is the index of the first image, for errors.
func (e *Embedder) startBlocks(computing *errgroup.Group, dst []float32, pixels engine.Input, rows, first int) {
	// Maps makes the forward pass keep the backbone's features.
	size, forward := e.Network.Input.Size(), engine.Forward{Mode: engine.Eval, Maps: e.Features}
	if e.Frozen {
		forward.Mode = engine.Frozen
	}
	for lo := 0; lo < rows; lo += BlockRows {
		hi := min(lo+BlockRows, rows)
		blockForward := forward
		blockForward.Shard = lo / BlockRows // The number of the shard selects the device.
		computing.Go(func() error {
			if err := e.embedBlock(dst[lo*e.Width():], pixels.Slice(lo, hi, size), hi-lo, blockForward); err != nil {
				return fmt.Errorf("embedding images %d to %d: %w", first+lo, first+hi, err)
			}
			return nil
		})
	}
}

// embedBlock runs a forward pass on a block of rows, and copies its embeddings to dst, or its features if e.Features is set.
func (e *Embedder) embedBlock(dst []float32, pixels engine.Input, rows int, forward engine.Forward) error {
	tape, err := e.Replica.Forward(pixels, rows, forward)
	if err != nil {
		return err
	}
	defer tape.Release() // The tape owns the results of the forward pass.
	if e.Features {
		copy(dst, tape.Maps())
	} else {
		copy(dst, tape.Embeddings())
	}
	return nil
}

// The functions below prepare embedded rows for package retrieval.

// Queries divides the rows of a split into the queries, and the gallery that they are compared with. If the split has a separate
// gallery, its queries come first. Otherwise both results have all rows, and Rows.IDs keeps an image from finding itself. A row of
// zeros, which stands for a broken image, gets a negative label of its own: it is neither scored nor a right answer.
func Queries(split *dataset.Split, rows retrieval.Rows) (queries, gallery retrieval.Rows) {
	rows.Labels = slices.Clone(rows.Labels)
	for i := range rows.Labels {
		if IsZero(rows.X[i*rows.Dim : (i+1)*rows.Dim]) {
			rows.Labels[i] = int32(-1 - i)
		}
	}
	// split.Queries is the number of queries, and split.Gallery is the index of the first image of the gallery.
	return Part(rows, 0, split.Queries()), Part(rows, split.Gallery(), rows.Len())
}

// Part returns the rows [lo, hi), without copying them.
func Part(rows retrieval.Rows, lo, hi int) retrieval.Rows {
	part := retrieval.Rows{X: rows.X[lo*rows.Dim : hi*rows.Dim], Dim: rows.Dim, Labels: rows.Labels[lo:hi], IDs: rows.IDs[lo:hi]}
	if rows.Groups != nil {
		part.Groups = rows.Groups[lo:hi]
	}
	if len(rows.Episodes) == rows.Len() {
		part.Episodes = rows.Episodes[lo:hi]
	}
	return part
}

// Geometry measures, with and without mixes of the rows, how close the test rows of a class are (alignment), how evenly all test rows
// cover the sphere (uniformity), and how close they are to the nearest training row (utilisation).
func Geometry(ctx context.Context, test, train retrieval.Rows, r *recipe.Recipe, threads int) (*retrieval.Geometry, error) {
	// A search skips rows by comparing these fields, but train and test number their images independently.
	train.IDs, train.Groups, train.Episodes = nil, nil, nil
	const trainStream, testStream = 0, 1
	mixedTest, mixedTrain := mixEach(test, r, testStream), mixEach(train, r, trainStream)
	// Uniformity and utilisation each visit the rows once without mixing. With mixing, utilisation visits them once, and uniformity twice.
	const passes = 5
	rows := passes * test.Len()
	addProgress := progress.Begin(ctx, "embeddings compared for the geometry", rows)
	defer addProgress(rows) // This completes the progress, however many rows were counted.
	g, err := retrieval.MeasureGeometry(ctx, test, train, mixedTest, mixedTrain, retrieval.Options{Threads: threads, Progress: addProgress})
	return &g, err
}

// mixEach mixes every row with a random row of another class. Lambda is drawn as the recipe draws it for embeddings. stream
// separates the random numbers of different sets of rows.
func mixEach(rows retrieval.Rows, r *recipe.Recipe, stream uint64) retrieval.Mixed {
	mixed := retrieval.Mixed{Rows: retrieval.Rows{X: make([]float32, len(rows.X)), Dim: rows.Dim}}
	alpha := r.Mix.Config().At(metrix.LevelEmbed).Alpha // Lambda follows Beta(alpha, alpha).
	var pairs metrix.Operator
	for i := range rows.Labels {
		draw := random.Of(r.Seed, random.Geometry, uint64(i), stream)
		j := draw.IntN(len(rows.Labels))
		for try := 0; rows.Labels[j] == rows.Labels[i] && try < 100; try++ { // a set of one class has no other
			j = draw.IntN(len(rows.Labels))
		}
		p := metrix.Pair{I: int32(i), J: int32(j), Lambda: float32(draw.Beta(alpha, alpha))}
		pairs = append(pairs, p)
		mixed.First = append(mixed.First, p.I)
		mixed.Lambda = append(mixed.Lambda, p.Lambda)
	}
	pairs.Apply(mixed.Rows.X, rows.X, rows.Dim) // Each mix becomes Lambda x row I + (1 - Lambda) x row J.
	metrix.Normalize(mixed.Rows.X, mixed.Rows.X, rows.Dim)
	return mixed
}
