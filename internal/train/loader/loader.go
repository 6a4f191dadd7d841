// Package loader prepares the images of training batches ahead of the step.
//
// A row is one image of the global batch. The batch is cut into shards of equal size, and a worker loads the rows of its own shards.
// A generation is a period with a fixed set of workers. A pack is a dataset that metrix data pack has converted for fast reading.
//
// An item (sampler.Item) says which image a row has. A Source turns items into pixels. A Loader is a goroutine that uses it in one of
// two ways. Usually it loads whole batches ahead, into prefetch+1 buffers. With the gradient cache, which saves memory by repeating the
// forward pass of each shard, it may load by shard instead. It then has one buffer of a shard's size, and queues batches without
// images, which the step loads. In both ways the step returns a batch's buffer when it is done.
//
// To announce images is to tell the dataset that they will be read soon, so that it can fetch their files. Each announcement must be ended.
package loader

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/numeric/classorder"
	"github.com/metrixml/metrix/internal/numeric/random"
	"github.com/metrixml/metrix/internal/train/step"
	"github.com/metrixml/metrix/run"
	"github.com/metrixml/metrix/sampler"
)

// CacheBytes is the budget of decoded training images that a worker keeps in memory, which is enough for a small dataset. Large datasets
// are packed, and the system's page cache then keeps as much of them as it has room for.
const CacheBytes = 256 << 20

// prefetch is the number of batches that wait decoded ahead of the step, beside the one in use.
const prefetch = 2

// PrefetchBytes is the host memory that prefetched batches may take even if the gradient cache is on.
const PrefetchBytes = 8 << 30

// announceAhead is the number of batches ahead whose images are announced to the dataset, so that it can prefetch them from remote storage.
const announceAhead = 8

// Source turns the sampler's items into pixels. It is shared by the loaders of all generations.
type Source struct {
	Seed      uint64 // keys the augmentation
	Sampler   *sampler.Sampler
	Split     *dataset.Split // the training images
	Images    *dataset.Cache // decoded images of Split
	Logger    *slog.Logger
	Loaded    *atomic.Int64      // counts the images that have been loaded
	Transform *dataset.Transform // the augmentation, and the size of its result
	Threads   int                // number of images that are loaded at a time
	// ByShard loads the images of one shard at a time, when the step asks for them. It is for the gradient cache,
	// whose purpose is to save memory.
	ByShard bool
	// Accelerated says that the network runs on accelerators, which would wait for images that are loaded within a step. It turns
	// ByShard off, as long as the prefetched batches take at most PrefetchBytes.
	Accelerated bool
	// Features, if not nil, are cached features that enter the network in place of the images of Split, Width values for each image.
	Features []float32
	Width    int
	// Pack, if not nil, returns the pack to recommend when accelerators wait for images.
	Pack func() ExactPack

	paceWarning  sync.Once // logs once that accelerators wait for images
	loggedBroken sync.Map  // has the indices of the broken images that have been logged
}

// newBuffer allocates memory for images. If the transform leaves mirroring and normalising to the engine, the images
// are bytes, which take a quarter of the memory of floats.
func (s *Source) newBuffer(rows int) engine.Input {
	size := s.rowSize()
	if !s.takesBytes() {
		return engine.Input{Floats: make([]float32, rows*size)}
	}
	return engine.Input{Pixels: make([]byte, rows*size), Mirrored: make([]bool, rows), Mean: s.Transform.Mean, Deviation: s.Transform.Std}
}

func (s *Source) takesBytes() bool { return s.Features == nil && s.Transform.TakesBytes() }

// loadsByShard reports whether a worker with the given number of rows loads one shard at a time.
func (s *Source) loadsByShard(rows int) bool {
	const floatBytes = 4
	bufferBytes := int64(prefetch+1) * int64(rows) * int64(s.rowSize())
	if !s.takesBytes() {
		bufferBytes *= floatBytes
	}
	prefetchesAnyway := s.Accelerated && bufferBytes <= PrefetchBytes
	return s.ByShard && !prefetchesAnyway
}

// rowSize is the number of values of an image.
func (s *Source) rowSize() int {
	if s.Features != nil {
		return s.Width
	}
	return 3 * s.Transform.Bounds().X * s.Transform.Size // channels, width and height
}

// fill decodes and augments items into dst, one row each. An image's augmentation is a function of the seed, the epoch, the image and
// its use, which counts its earlier appearances in the epoch. So it does not matter which worker loads it, or when.
func (s *Source) fill(ctx context.Context, dst engine.Input, items []sampler.Item) error {
	size := s.rowSize()
	if s.Features != nil {
		for i, it := range items {
			copy(dst.Floats[i*size:][:size], s.Features[it.Image*size:])
		}
		return ctx.Err()
	}
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(s.Threads)
	// Images are loaded in the order of their classes, because a class's images can share a request to an object store, whose
	// response stays in memory until all are read.
	order := classorder.Of(labelsOf(items))
	for position := range items {
		i := order.Row(position)
		it := items[i]
		g.Go(func() error {
			if err := ctx.Err(); err != nil {
				return err
			}
			defer s.Loaded.Add(1)
			// Persistently retries if the disk or the network fails. Each attempt draws the same augmentation.
			return dataset.Persistently(ctx, func() (err error) {
				r := random.Of(s.Seed, random.Augment, uint64(it.Epoch), uint64(it.Image), uint64(it.Use))
				// Train writes the finished image as floats. TrainBytes only crops it, and reports whether the engine must mirror it.
				if dst.Floats != nil {
					return s.Images.Train(dst.Floats[i*size:][:size], it.Image, s.Transform, r)
				}
				dst.Mirrored[i], err = s.Images.TrainBytes(dst.Pixels[i*size:][:size], it.Image, s.Transform, r)
				return err
			})
		})
	}
	return g.Wait()
}

// announce tells the split that some items will be loaded, until release is called.
func (s *Source) announce(items []sampler.Item) (release func()) {
	if s.Features != nil {
		return func() {}
	}
	images := make([]int, len(items))
	for i, it := range items {
		images[i] = it.Image
	}
	return s.Images.Prefetch(images)
}

// loadFloats writes the images of any items, also those of other workers, to dst as floats.
func (s *Source) loadFloats(ctx context.Context, dst []float32, items []sampler.Item) error {
	defer s.announce(items)()
	return s.fill(ctx, engine.Input{Floats: dst}, items)
}

// loadInput is loadFloats into new memory, which holds bytes if the transform allows it.
func (s *Source) loadInput(ctx context.Context, items []sampler.Item) (engine.Input, error) {
	x := s.newBuffer(len(items))
	defer s.announce(items)()
	return x, s.fill(ctx, x, items)
}

// batch is a step.Batch with the state behind its functions. Its images lie in a buffer of the loader, which another batch
// reuses once the step is done.
type batch struct {
	step.Batch
	src         *Source
	ctx         context.Context // the loader's context, since the step passes none when it asks for images
	own         []sampler.Item  // the items of the worker's rows
	buffer      engine.Input    // room for all of the worker's rows, or for one shard
	bufferStart int             // the worker's row with which buffer begins, or noRow

	loadedEnd int // the worker's rows before this one have been loaded at least once
}

// noRow is batch.bufferStart while the buffer holds no images of the batch.
const noRow = -1

// loadRows loads the worker's rows [lo, hi) into the buffer. Rows count from the worker's first row.
func (b *batch) loadRows(lo, hi int) error {
	b.bufferStart = noRow
	// Loader.work has announced the first reading. The gradient cache loads a shard again for its backward pass, and that second
	// reading needs its own announcement.
	if lo < b.loadedEnd {
		defer b.src.announce(b.own[lo:hi])()
	}
	b.loadedEnd = max(b.loadedEnd, hi)
	if err := b.src.fill(b.ctx, b.buffer, b.own[lo:hi]); err != nil {
		return fmt.Errorf("loading batch %d: %w", b.Step, err)
	}
	b.bufferStart = lo
	return nil
}

// images returns the worker's rows [lo, hi). The result shares the buffer's memory. If the batch was not loaded ahead
// (b.Loaded), the rows must be one shard, which images loads over the previous one.
func (b *batch) images(lo, hi int) (engine.Input, error) {
	if !b.Loaded && lo != b.bufferStart {
		if err := b.loadRows(lo, hi); err != nil {
			return engine.Input{}, err
		}
	}
	return b.buffer.Slice(lo-b.bufferStart, hi-b.bufferStart, b.src.rowSize()), nil
}

// countReplaced counts the worker's images that are broken, and for which others have been loaded. It logs each broken image once.
func (b *batch) countReplaced() (n int) {
	if b.src.Features != nil {
		return 0 // broken images were dealt with when the features were computed
	}
	for _, it := range b.own {
		why := b.src.Split.Replaced(it.Image)
		if why == nil {
			continue
		}
		n++
		_, logged := b.src.loggedBroken.LoadOrStore(it.Image, true)
		if !logged {
			b.src.Logger.Warn("a training image is broken; another image of its class is used instead", "error", why)
		}
	}
	return n
}

// Loader prepares the batches of one generation ahead of the step, in order.
type Loader struct {
	src       *Source
	lo, hi    int               // the worker's rows of the global batch
	byShard   bool              // the step loads the images, one shard at a time
	pace      pace              // measures whether accelerators wait for images
	lastTaken time.Time         // when the step took the last batch
	peeked    *batch            // a batch that peek has already received from batches
	batches   chan *batch       // the queue from work to the step
	free      chan engine.Input // the buffers that no batch uses
	done      chan struct{}     // closed when work has ended
	err       error             // why loading has failed; to be read once batches is closed
	cancel    context.CancelFunc

	// endAnnouncements has the functions that end the announcements of batches, the oldest first. Only work uses it, until done is closed.
	endAnnouncements []func()
}

// Start begins to load rows [lo, hi) of the batches first, first+1, … end-1. shardRows is the number of rows of one shard. Close must
// be called.
func Start(ctx context.Context, src *Source, lo, hi, shardRows int, first, end run.Step) *Loader {
	ctx, cancel := context.WithCancel(ctx)
	l := &Loader{
		src: src, lo: lo, hi: hi, byShard: src.loadsByShard(hi - lo),
		batches: make(chan *batch, prefetch),
		free:    make(chan engine.Input, prefetch+1),
		done:    make(chan struct{}),
		cancel:  cancel,
	}
	if l.byShard {
		l.free <- src.newBuffer(shardRows)
	} else {
		for range prefetch + 1 {
			l.free <- src.newBuffer(hi - lo)
		}
	}
	go l.work(ctx, first, end)
	return l
}

// work is the loader's goroutine. For each step it announces the coming batches, waits for a free buffer, loads the images unless
// the step loads them by shard, and queues the batch. It leaves an error in l.err.
func (l *Loader) work(ctx context.Context, first, end run.Step) {
	defer close(l.done)
	defer close(l.batches)
	unannounced := first // the first batch that has not been announced
	// announcedItems has the items of the batches that have been announced and not yet queued.
	var announcedItems [][]sampler.Item
	for at := first; at < end; at++ {
		for ; unannounced < min(at+announceAhead, end); unannounced++ {
			items := l.src.Sampler.Batch(unannounced)
			announcedItems = append(announcedItems, items)
			l.endAnnouncements = append(l.endAnnouncements, l.src.announce(items[l.lo:l.hi]))
		}
		var buffer engine.Input
		select {
		case buffer = <-l.free:
		case <-ctx.Done():
			return
		}
		// The announcement of the previous batch ends here, since its images have been read. This loop has loaded them or, by shard, the
		// step has done so before it returned the only buffer.
		if at > first {
			l.endAnnouncements[0]()
			l.endAnnouncements = l.endAnnouncements[1:]
		}
		b := l.newBatch(ctx, at, announcedItems[0], buffer)
		announcedItems = announcedItems[1:]
		if !l.byShard {
			l.err = b.loadRows(0, l.hi-l.lo)
			if l.err != nil {
				return
			}
		}
		select {
		case l.batches <- b:
		case <-ctx.Done():
			return
		}
	}
}

// newBatch makes a batch whose images are still to be loaded.
func (l *Loader) newBatch(ctx context.Context, at run.Step, items []sampler.Item, buffer engine.Input) *batch {
	b := &batch{src: l.src, ctx: ctx, own: items[l.lo:l.hi], buffer: buffer, bufferStart: noRow}
	// The step gets the worker's rows from Images, and the images of any other items from Load or LoadInput. With Next it can look
	// at the following batch, to upload it early.
	b.Batch = step.Batch{
		Step: at, Items: items, Labels: labelsOf(items), Loaded: !l.byShard,
		Images: b.images, Load: l.src.loadFloats, LoadInput: l.src.loadInput, Replaced: b.countReplaced, Next: l.peek,
	}
	return b
}

func labelsOf(items []sampler.Item) []int32 {
	labels := make([]int32, len(items))
	for i, it := range items {
		labels[i] = int32(it.Class)
	}
	return labels
}

// peek returns the batch that Next will return if it has been loaded, and otherwise nil. It does not wait. No lock guards l.peeked, so
// peek and Next must not run at the same time.
func (l *Loader) peek() *step.Batch {
	if l.peeked == nil && !l.byShard {
		select {
		case l.peeked = <-l.batches:
		default:
		}
	}
	if l.peeked == nil {
		return nil
	}
	return &l.peeked.Batch
}

// Next returns the next batch, and a function that recycles its memory once the step is done. After the last batch,
// it returns context.Canceled.
func (l *Loader) Next(ctx context.Context) (b *step.Batch, recycle func(), err error) {
	defer l.watchPace(time.Now()) // The argument is evaluated now, before the wait.
	if taken := l.peeked; taken != nil {
		l.peeked = nil
		return &taken.Batch, func() { l.free <- taken.buffer }, nil
	}
	select {
	case taken, ok := <-l.batches:
		if ok {
			return &taken.Batch, func() { l.free <- taken.buffer }, nil
		}
		if l.err != nil {
			return nil, nil, l.err
		}
		return nil, nil, context.Canceled
	case <-ctx.Done():
		return nil, nil, ctx.Err()
	}
}

// watchPace warns once if accelerators wait for images. asked is when the step asked for the batch that it gets now.
func (l *Loader) watchPace(asked time.Time) {
	previousTaken := l.lastTaken
	l.lastTaken = time.Now()
	if !l.src.Accelerated || l.src.Features != nil || previousTaken.IsZero() {
		return
	}
	waited, busy := l.lastTaken.Sub(asked), asked.Sub(previousTaken)
	// add returns a warning if much of the time of the recent steps went into waiting. remedy appends advice to it.
	warning := l.pace.add(waited, busy, l.src.Threads)
	if warning != "" {
		l.src.paceWarning.Do(func() { l.src.Logger.Warn(warning + l.src.remedy()) })
	}
}

// Close stops loading, and waits for the loader's goroutine to end.
func (l *Loader) Close() {
	l.cancel()
	<-l.done
	for _, release := range slices.Backward(l.endAnnouncements) {
		release()
	}
}
