package dataset

import (
	"context"
	"slices"

	"github.com/metrixml/metrix/dataset/internal/listing"
	"github.com/metrixml/metrix/internal/numeric/parallel"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/filehash"
	"github.com/metrixml/metrix/internal/storage/prefetch"
)

// A split reads its images from a file tree (plain files and archives), from a pack on a disk, or from a pack in a bucket. The first two
// each have a prefetcher, in their field ahead, and the bucket's reader prefetches by itself. The sum of an image (Split.Sum) is the
// text that identifies its pixels, and begins with the hash of its file. A pass is a list of images, each an imageRef: a split
// and an index in it. To announce an image is to tell its source that it will be read, so that the source can read it ahead.

// readGoal says what a reader needs of an image. A file whose hash is known need not be read for wantHash.
type readGoal bool

const (
	wantBytes readGoal = false
	wantHash  readGoal = true
)

// readRequest is a request for an image.
type readRequest struct {
	imageRef
	goal readGoal
}

// readResult is the result of reading an image from storage. For a pack, only data is set.
// The table of file hashes remembers the hash of each file that was read, so that an unchanged file need not be read for it again.
type readResult struct {
	data []byte
	// mark is the metadata of the file after the read. A member of an archive has a mark only if the files are watched for
	// changes during a run (files.go), or if it is hashed.
	mark listing.Mark
	// key is the key under which the table of file hashes is to record the data. It is zero if nothing is to be recorded.
	key filehash.Key
	// entry replaces data if only the hash is wanted, and the table of file hashes has it.
	entry *filehash.Entry
}

// prefetcher reads the images of one source ahead.
type prefetcher = prefetch.Pool[readRequest, readResult]

// alwaysFits is the memory check for a read that is not a prefetch. It accepts every size.
func alwaysFits(int64) bool { return true }

// Prefetch announces that the images with the given indices will be read soon, once for each time that they are listed. A call of Sum
// counts as a read, except in a pack. If the storage is slow, Prefetch begins to read many images at a time, within a memory limit.
// release frees the images that were not used.
func (s *Split) Prefetch(images []int) (release func()) {
	return s.passOver(images).prefetch(wantBytes)
}

// PrefetchSums is Prefetch for images of which only Sum is needed. It reads no image whose hash is known.
func (s *Split) PrefetchSums(images []int) (release func()) {
	return s.passOver(images).prefetch(wantHash)
}

// Ahead prefetches the images that list returns, for a caller that will use them all and so needs no release.
func (s *Split) Ahead(list func() []int) { s.Prefetch(list()) }

// Prefetch is Split.Prefetch for the images that are not in the cache.
func (c *Cache) Prefetch(images []int) (release func()) {
	isCached := func(im imageRef) bool { return c.images[im.index].Load() != nil } // c.images has the decoded images, by index.
	return slices.DeleteFunc(c.split.passOver(images), isCached).prefetch(wantBytes)
}

// passOver returns the pass over the images with the given indices. It skips indices that are out of range.
func (s *Split) passOver(images []int) pass {
	p := make(pass, 0, len(images))
	for _, i := range images {
		if i >= 0 && i < len(s.Images) {
			p = append(p, imageRef{s, i})
		}
	}
	return p
}

// prefetch announces the images to their sources, of which a combined set has several. release applies only to the
// prefetchers, since a bucket's reader has no such function.
func (p pass) prefetch(goal readGoal) (release func()) {
	spans := map[*bucket.Reader][]bucket.Span{} // the byte ranges of the images of each pack in a bucket
	requests := map[*prefetcher][]readRequest{} // the images of each file tree, and of each pack on a disk
	for _, row := range p {
		// A row of a combined set refers to an image of one of the original sets.
		row = row.original()
		// pack is nil unless the image is in a pack, and remote is nil unless that pack is in a bucket.
		pack, remote := row.split.pack(), row.split.bucketReader()
		if tree, _ := row.split.origin.(fileTree); tree.ahead != nil { // The image is a plain file, or in an archive.
			requests[tree.ahead] = append(requests[tree.ahead], readRequest{row, goal})
			continue
		}
		if goal == wantHash { // The index of a pack has the hashes, so nothing has to be read.
			continue
		}
		if remote != nil { // The pack is in a bucket, whose reader joins neighbouring images into one request.
			// originIndices maps the split's images to the pack's. Matches checks the fetched bytes against the pack's index.
			im := &pack.images[row.split.originIndices[row.index]]
			spans[remote] = append(spans[remote], bucket.Span{Offset: im.Offset, Length: im.Bytes(), Valid: im.Matches})
		} else if pack != nil { // The request has the zero goal, wantBytes.
			requests[pack.ahead] = append(requests[pack.ahead], readRequest{imageRef: row})
		}
	}
	for remote, list := range spans {
		remote.Ahead(list)
	}
	var releases []func()
	for source, list := range requests {
		releases = append(releases, source.Announce(list))
	}
	return func() {
		for _, release := range releases {
			release()
		}
	}
}

// window returns a sliding window that prefetches the images at the given indices of p, in that order. Its user calls Reach with
// a position in indices before reading that image, which moves the window on, and Close at the end.
func (p pass) window(indices []int, goal readGoal) *prefetch.Window {
	return prefetch.NewWindow(len(indices), func(lo, hi int) func() { return pass(pick(p, indices[lo:hi])).prefetch(goal) })
}

// readEach calls visit with every index of p, in parallel, and prefetches the images. A visit must read its image once, or need only its
// hash. The number of threads does not limit the reads in flight.
func (p pass) readEach(ctx context.Context, threads int, goal readGoal, visit func(k int) error) error {
	for _, batch := range p.batches() { // A batch has the indices of images that may be read at the same time.
		readAhead := p.window(batch, goal)
		err := parallel.Each(ctx, threads, len(batch), func(position int) error {
			readAhead.Reach(position)
			return visit(batch[position])
		})
		readAhead.Close()
		if err != nil {
			return err
		}
	}
	return ctx.Err()
}
