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

// All workers must have the same images, not only the same file names. They compare content hashes when they meet, and checkpoints
// store the hashes for workers that continue a run (dataset.Files explains the method and its cost). A worker hashes its images in
// the background, or before it joins if it continues from a checkpoint of other files.
//
// The type imageHashes holds each hash as two floats, so that checkpoints and collectives can carry it. The import phase is the package
// that shows progress.

// imageFiles is what a worker knows of the image files of its dataset, above all their content hashes.
type imageFiles struct {
	*dataset.Files
	ctx         context.Context // ends with the worker, and when it is asked to stop
	cancel      context.CancelFunc
	hashPass    *hashPass          // hashPass is nil until a pass has begun.
	hashedCount atomic.Int64       // files hashed so far; counts as progress
	working     sync.WaitGroup     // the goroutines in the background, for which close waits
	show        func(phase.Status) // shows the progress of hashing while a caller waits for it

	hasHashedBefore bool          // Hashing has begun before, so a later pass covers few files, or concerns this worker alone.
	shared          *sharedHashes // shared is nil unless this worker has tried to share the hashing with others.

	stored checkpointImages // stored comes from the checkpoint that was loaded, until checkImages has accepted it.
}

// hashPass is one pass that hashes the images.
type hashPass struct {
	countAtStart int64 // value of imageFiles.hashedCount when the pass began
	done         chan struct{}
	hashes       imageHashes
	err          error
}

// openImages sets c.images, and replaces c.Data by a set that delivers its images as the recipe says and tracks their files.
func (c *Config) openImages(ctx context.Context) (err error) {
	ctx, cancel := untilStopped(ctx, c.Stop)
	c.images = &imageFiles{ctx: ctx, cancel: cancel, show: phase.Log(c.Logger)}
	if c.Plan != nil {
		// The plan of a head search has the files' hashes already, and the context passes them on.
		ctx = filehash.With(ctx, c.Plan.Hashes)
	}
	c.Data, err = c.Data.With(c.Recipe.Data.Delivery(c.Recipe.Seed))
	if err != nil {
		return err
	}
	c.Data, c.images.Files, err = dataset.NewFiles(phase.With(ctx, c.images.show), c.Data)
	return err
}

func (im *imageFiles) close() {
	im.cancel()
	im.working.Wait()
	im.shared.remove()
}

// begin starts to hash all images in the background, unless a pass has already been started.
func (im *imageFiles) begin() *hashPass { return im.beginAfter(func() {}) }

// beginShared is begin for a run with the given number of workers, which may let one of them hash for all. A head search has its
// hashes already.
func (im *imageFiles) beginShared(c *Config, workers int) {
	planHasHashes := c.Plan != nil && c.Plan.Hashes != nil
	if im.hasHashedBefore || workers < 2 || im.Len() < leastShared || planHasHashes {
		im.begin()
		return
	}
	im.beginAfter(func() { im.share(c) })
}

// beginAfter is like begin, but the background goroutine calls first before it hashes the images that still lack a hash.
func (im *imageFiles) beginAfter(first func()) *hashPass {
	im.hasHashedBefore = true
	if im.hashPass == nil {
		pass := &hashPass{countAtStart: im.hashedCount.Load(), done: make(chan struct{})}
		im.hashPass = pass
		im.working.Go(func() {
			defer close(pass.done)
			first()
			hashes, err := im.Sums(im.ctx, func() { im.hashedCount.Add(1) })
			pass.hashes = packHashes(hashes)
			pass.err = err
		})
	}
	return im.hashPass
}

// hashes waits until all images are hashed, and returns their hashes.
func (im *imageFiles) hashes(ctx context.Context) (imageHashes, error) {
	pass := im.begin()
	select {
	case <-pass.done:
		return pass.hashes, pass.err
	default:
	}
	if err := im.await(ctx, pass); err != nil {
		return nil, err
	}
	return pass.hashes, nil
}

// rehash makes the next pass hash again the files that could not be read, or all files unless keepsHashes is set. No image may be in use.
func (im *imageFiles) rehash(ctx context.Context, keepsHashes bool) error {
	if im.hashPass != nil {
		<-im.hashPass.done
	}
	im.hashPass = nil
	if keepsHashes {
		return nil
	}
	return im.Refresh(ctx)
}

// digest returns a 48-bit hash of all image hashes, which are given as in imageHashes.
func digest(hashes []float32) uint64 {
	sum := sha256.Sum256(dtype.Bytes(hashes))
	return binary.LittleEndian.Uint64(sum[:]) >> 16
}

// differences returns the indices of the images whose hashes differ between two lists, which have two floats for each image.
func differences(a, b []float32) (at []int) {
	for i := range len(a) / 2 {
		if a[2*i] != b[2*i] || a[2*i+1] != b[2*i+1] {
			at = append(at, i)
		}
	}
	return at
}
