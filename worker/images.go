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
	*dataset.Files                    // provides Len, Sums (which hashes the files) and Refresh
	ctx            context.Context    // ends with the worker, and when it is asked to stop
	cancel         context.CancelFunc // ends ctx
	hashPass       *hashPass          // hashPass is nil until a pass has begun.
	hashedCount    atomic.Int64       // files hashed so far; counts as progress
	working        sync.WaitGroup     // the goroutines in the background, for which close waits
	show           func(phase.Status) // shows the progress of hashing while a caller waits for it

	hasHashedBefore bool          // A pass has begun before. Later ones are not shared: they cover few files, or only this worker's.
	shared          *sharedHashes // shared is nil unless this worker has tried to share the hashing with others.

	stored checkpointImages // stored is what the loaded checkpoint says about its images, until checkImages has accepted it.
}

// hashPass is one pass that hashes the images.
type hashPass struct {
	countAtStart int64         // value of imageFiles.hashedCount when the pass began
	done         chan struct{} // closed when the pass has ended; hashes and err may be read only then
	hashes       imageHashes
	err          error
}

// openImages sets c.images, and replaces c.Data by a set that delivers its images as the recipe says and tracks their files.
// That set refuses a file that changes later. openImages records the files' metadata, and hashes nothing.
func (c *Config) openImages(ctx context.Context) (err error) {
	ctx, cancel := untilStopped(ctx, c.Stop)
	c.images = &imageFiles{ctx: ctx, cancel: cancel, show: phase.Log(c.Logger)}
	if c.Plan != nil { // Plan is the split of the dataset, not a plan of the coordinator.
		// The plan of a head search has the files' hashes already, and the context passes them on.
		ctx = filehash.With(ctx, c.Plan.Hashes)
	}
	// A Delivery says how images are decoded for the run.
	c.Data, err = c.Data.With(c.Recipe.Data.Delivery(c.Recipe.Seed))
	if err != nil {
		return err
	}
	// NewFiles reports its progress to the function that the context carries.
	c.Data, c.images.Files, err = dataset.NewFiles(phase.With(ctx, c.images.show), c.Data)
	return err
}

// close stops the hashing, waits for it, and deletes the file through which hashes were shared, if there is one.
func (im *imageFiles) close() {
	im.cancel()
	im.working.Wait()
	im.shared.remove()
}

// beginHashing starts to hash all images in the background, unless a pass has already been started. It returns that pass.
func (im *imageFiles) beginHashing() *hashPass { return im.beginAfter(func() {}) }

// beginShared is beginHashing for a run with the given number of workers, which may let one of them hash for all. That is not worth the
// wait for fewer than leastShared images, and a head search has its hashes already.
func (im *imageFiles) beginShared(c *Config, workers int) {
	planHasHashes := c.Plan != nil && c.Plan.Hashes != nil
	if im.hasHashedBefore || workers < 2 || im.Len() < leastShared || planHasHashes {
		im.beginHashing()
		return
	}
	// share returns when the images have their hashes, or when no other worker will provide them.
	im.beginAfter(func() { im.share(c) })
}

// beginAfter is like beginHashing, but the background goroutine calls prepare before it hashes the images that still lack a hash.
func (im *imageFiles) beginAfter(prepare func()) *hashPass {
	im.hasHashedBefore = true
	if im.hashPass == nil {
		pass := &hashPass{countAtStart: im.hashedCount.Load(), done: make(chan struct{})}
		im.hashPass = pass
		im.working.Go(func() {
			defer close(pass.done)
			prepare()
			hashes, err := im.Sums(im.ctx, func() { im.hashedCount.Add(1) })
			pass.hashes = packHashes(hashes) // two floats for each hash
			pass.err = err
		})
	}
	return im.hashPass
}

// awaitHashes waits until all images are hashed, and returns their hashes. It begins a pass if need be.
func (im *imageFiles) awaitHashes(ctx context.Context) (imageHashes, error) {
	pass := im.beginHashing()
	select {
	case <-pass.done:
		return pass.hashes, pass.err
	default:
	}
	// await shows the progress while it waits. It fails if the pass does.
	if err := im.await(ctx, pass); err != nil {
		return nil, err
	}
	return pass.hashes, nil
}

// resetHashing waits for the present pass and forgets it, so that a new one can begin. With keepsHashes, that pass hashes only the files
// that could not be read. Otherwise Refresh forgets all hashes, and records the files' metadata anew. No image may be in use.
func (im *imageFiles) resetHashing(ctx context.Context, keepsHashes bool) error {
	if im.hashPass != nil {
		<-im.hashPass.done
	}
	im.hashPass = nil
	if keepsHashes {
		return nil
	}
	return im.Refresh(ctx)
}

// digest returns a 48-bit hash of all image hashes, which are given as in imageHashes. Workers compare it to learn whether their
// images are the same.
func digest(hashes []float32) uint64 {
	sum := sha256.Sum256(dtype.Bytes(hashes))
	return binary.LittleEndian.Uint64(sum[:]) >> 16
}

// differences returns the indices of the images whose hashes differ between two lists, which have two floats for each image.
// The lists must have the same length.
func differences(a, b []float32) (indices []int) {
	for i := range len(a) / 2 {
		if a[2*i] != b[2*i] || a[2*i+1] != b[2*i+1] {
			indices = append(indices, i)
		}
	}
	return indices
}
