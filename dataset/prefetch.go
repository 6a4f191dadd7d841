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

// wanted is an image that will be read, or only hashed.
type wanted struct {
	imageRef
	onlySum bool
}

// fetched is what the storage has given for an image. That of a pack has only data.
type fetched struct {
	data  []byte
	mark  listing.Mark    // mark is that of the file after the read. An archive has one only if it is watched or hashed.
	key   filehash.Key    // key is zero unless a table of hashes is to get the data.
	entry *filehash.Entry // entry replaces data if only the sum is wanted, and the table has it.
}

// prefetcher reads the images of one source ahead.
type prefetcher = prefetch.Pool[wanted, fetched]

// alwaysFits is the limit of a consumer that reads an image itself.
func alwaysFits(int64) bool { return true }

// Prefetch says that some images will be read soon, once for each time that they are listed. Sum counts as a read, except in a pack.
// If the storage is slow, it begins to read many of them at a time, within a bounded memory. release frees those that were not used.
func (s *Split) Prefetch(images []int) (release func()) { return s.passOver(images).prefetch(false) }

// PrefetchSums is Prefetch for images of which only Sum is needed. It reads none whose sum is known.
func (s *Split) PrefetchSums(images []int) (release func()) { return s.passOver(images).prefetch(true) }

// Ahead is Prefetch of the images of list, for a caller that uses them all.
func (s *Split) Ahead(list func() []int) { s.Prefetch(list()) }

// Prefetch is Split.Prefetch of those images that the cache lacks.
func (c *Cache) Prefetch(images []int) (release func()) {
	return slices.DeleteFunc(c.split.passOver(images), func(im imageRef) bool { return c.images[im.index].Load() != nil }).prefetch(false)
}

// passOver returns the pass over some images, without those that the split lacks.
func (s *Split) passOver(images []int) pass {
	p := make(pass, 0, len(images))
	for _, i := range images {
		if i >= 0 && i < len(s.Images) {
			p = append(p, imageRef{s, i})
		}
	}
	return p
}

// prefetch announces the images to their sources, of which a combined set has several.
func (p pass) prefetch(onlySums bool) (release func()) {
	spans := map[*bucket.Reader][]bucket.Span{}
	images := map[*prefetcher][]wanted{}
	for _, row := range p {
		row = row.original()
		packed, remote := row.split.pack(), row.split.remote()
		tree, _ := row.split.origin.(fileTree)
		switch {
		case tree.ahead != nil:
			images[tree.ahead] = append(images[tree.ahead], wanted{row, onlySums})
		case onlySums: // The index of a pack has them.
		case remote != nil: // A bucket joins neighbouring images into one request.
			im := &packed.images[row.split.numbers[row.index]]
			spans[remote] = append(spans[remote], bucket.Span{Offset: im.Offset, Length: im.Bytes(), Valid: im.Matches})
		case packed != nil:
			images[packed.ahead] = append(images[packed.ahead], wanted{imageRef: row})
		}
	}
	for remote, list := range spans {
		remote.Ahead(list)
	}
	var releases []func()
	for pool, list := range images {
		releases = append(releases, pool.Announce(list))
	}
	return func() {
		for _, release := range releases {
			release()
		}
	}
}

// window prefetches the images at some places of p, in that order.
func (p pass) window(places []int, onlySums bool) *prefetch.Window {
	return prefetch.NewWindow(len(places), func(lo, hi int) func() { return pass(pick(p, places[lo:hi])).prefetch(onlySums) })
}

// readEach is each for a visit that reads its image once, or only its sum. The threads do not limit the reads in flight.
func (p pass) readEach(ctx context.Context, threads int, onlySums bool, visit func(k int) error) error {
	for _, batch := range p.batches() {
		ahead := p.window(batch, onlySums)
		err := parallel.Each(ctx, threads, len(batch), func(n int) error {
			ahead.Reach(n)
			return visit(batch[n])
		})
		ahead.Close()
		if err != nil {
			return err
		}
	}
	return ctx.Err()
}
