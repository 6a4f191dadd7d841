package worker

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"sync"
	"sync/atomic"

	"github.com/metrixml/metrix/dataset"
	phase "github.com/metrixml/metrix/internal/message/progress"
	"github.com/metrixml/metrix/internal/numeric/dtype"
	"github.com/metrixml/metrix/internal/storage/filehash"
)

// All workers must have the same pictures, not only the same names of files. They tell each other so when they meet, and
// checkpoints say it to those who continue a run (dataset.Files has how, and what it costs). A worker hashes its
// images in the background, or before it joins if it continues from a checkpoint of other files.

// imageFiles is what a worker knows of the files of its data set.
type imageFiles struct {
	*dataset.Files
	ctx     context.Context // ends with the worker, and when it is asked to stop
	cancel  context.CancelFunc
	reading *reading
	read    atomic.Int64 // files so far: progress
	working sync.WaitGroup
	show    func(phase.Status) // how far the reading is, while somebody waits for it

	tried  bool        // A reading has begun, so later ones are of few files, or of this worker alone.
	shared *sharedSums // shared is nil unless this worker has looked for one.

	stored checkpointImages // stored comes from the checkpoint that was loaded, until checkImages has accepted it.
}

// reading is one pass that hashes the images.
type reading struct {
	from   int64 // imageFiles.read when it began
	done   chan struct{}
	hashes imageHashes
	err    error
}

func (c *Config) openImages(ctx context.Context) (err error) {
	ctx, cancel := untilStopped(ctx, c.Stop)
	c.images = &imageFiles{ctx: ctx, cancel: cancel, show: phase.Log(c.Logger)}
	if c.Plan != nil {
		ctx = filehash.With(ctx, c.Plan.Hashes)
	}
	if c.Data, err = c.Data.With(c.Recipe.Data.Delivery(c.Recipe.Seed)); err == nil {
		c.Data, c.images.Files, err = dataset.NewFiles(phase.With(ctx, c.images.show), c.Data)
	}
	return err
}

func (im *imageFiles) close() {
	im.cancel()
	im.working.Wait()
	im.shared.remove()
}

// begin begins to read all images in the background, unless that has been done.
func (im *imageFiles) begin() *reading { return im.beginAfter(func() {}) }

// beginShared is begin for one of some workers. A head search has its hashes already.
func (im *imageFiles) beginShared(c *Config, workers int) {
	if im.tried || workers < 2 || im.Len() < leastShared || c.Plan != nil && c.Plan.Hashes != nil {
		im.begin()
		return
	}
	im.beginAfter(func() { im.share(c) })
}

// beginAfter is begin that calls first in the background, and then reads the images that still lack their sums.
func (im *imageFiles) beginAfter(first func()) *reading {
	im.tried = true
	if im.reading == nil {
		r := &reading{from: im.read.Load(), done: make(chan struct{})}
		im.reading = r
		im.working.Go(func() {
			defer close(r.done)
			first()
			sums, err := im.Sums(im.ctx, func() { im.read.Add(1) })
			r.hashes = packHashes(sums)
			r.err = err
		})
	}
	return im.reading
}

// hashes waits until all images are hashed, and returns their hashes.
func (im *imageFiles) hashes(ctx context.Context) (imageHashes, error) {
	r := im.begin()
	select {
	case <-r.done:
		return r.hashes, r.err
	default:
	}
	if err := im.await(ctx, r); err != nil {
		return nil, err
	}
	return r.hashes, nil
}

// look has the files that could not be read hashed again, or without keep all of them, as they are now. No image may be in use.
func (im *imageFiles) look(ctx context.Context, keep bool) error {
	if im.reading != nil {
		<-im.reading.done
	}
	im.reading = nil
	if keep {
		return nil
	}
	return im.Refresh(ctx)
}

// digest is a sum of all sums.
func digest(sums []float32) uint64 {
	sum := sha256.Sum256(dtype.Bytes(sums))
	return binary.LittleEndian.Uint64(sum[:]) >> 16
}

// differences returns the places of the images that two lists of sums have not in common.
func differences(a, b []float32) (at []int) {
	for i := range len(a) / 2 {
		if a[2*i] != b[2*i] || a[2*i+1] != b[2*i+1] {
			at = append(at, i)
		}
	}
	return at
}
