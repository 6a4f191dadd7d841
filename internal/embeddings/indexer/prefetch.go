package indexer

import (
	"cmp"
	"slices"
	"sort"
	"sync"

	"github.com/metrixml/metrix/dataset"
)

// Images are announced to the storage for prefetching, in lists. For a bucket, a list is limited by its bytes, since the bucket
// joins neighbouring images into one request. For other storage, the number of images is limited too.
//
// A row is an index into indexing.images. A position is an index into lookahead.rows, and so counts in the order of reading.
const (
	announcedBytes  = 16 << 20 // bytes of a list; its last request may be short
	announcedImages = 64
	listsAhead      = 4 // lists that are announced beyond the image being read
)

// readingOrder returns the rows in the order in which they are embedded. The rows of a pack are sorted by class, but they are read
// in the order of their offsets, unless the engine's results depend on the batch.
func (w *indexing) readingOrder() []int {
	rows := make([]int, len(w.images))
	offsets := make([]int64, len(w.images))
	for i, im := range w.images {
		rows[i] = i
		offsets[i], _ = im.split.Extent(im.at)
	}
	if w.encoder.BatchInvariant {
		slices.SortStableFunc(rows, func(a, b int) int { return cmp.Compare(offsets[a], offsets[b]) })
	}
	return rows
}

// lookahead prefetches the images of some rows shortly before they are read. Its user calls reach before it reads an image, finish once
// for each position that it is done with, and close at the end. A nil lookahead does nothing.
type lookahead struct {
	images []setImage
	rows   []int // rows in reading order
	reads  int   // how often each image is read

	mu    sync.Mutex
	lists []announcement
}

// announcement is one list: a range [lo, hi) of positions, whose images are prefetched together.
type announcement struct {
	lo, hi   int
	finished int      // number of images that are no longer needed
	releases []func() // the functions that end the prefetching; nil before it has begun, and after it has ended
}

// lookahead returns a lookahead for the given rows, each of which will be read reads times. The caller closes it.
func (w *indexing) lookahead(rows []int, reads int) *lookahead {
	if reads == 0 {
		return nil
	}
	l := &lookahead{images: w.images, rows: rows, reads: reads}
	var next announcement
	var bytes int64
	for _, row := range rows {
		_, length := w.images[row].split.Extent(w.images[row].at)
		bytes += length
		next.hi++
		count := next.hi - next.lo
		isFull := bytes >= announcedBytes || (!w.inRemotePack && count == announcedImages)
		if isFull || next.hi == len(rows) {
			l.lists = append(l.lists, next)
			next.lo = next.hi
			bytes = 0
		}
	}
	return l
}

// listOf returns the index of the announcement that contains position k.
func (l *lookahead) listOf(k int) int {
	return sort.Search(len(l.lists), func(n int) bool { return l.lists[n].hi > k })
}

// reach announces the list of position k and the following lists, and is called before that image is read. It is not called for
// images of a pack that are in the feature cache, which are not read, so long runs of them are not fetched.
func (l *lookahead) reach(k int) {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	first := l.listOf(k)
	for n := first; n <= first+listsAhead && n < len(l.lists); n++ {
		list := &l.lists[n]
		isAnnounced := list.releases != nil
		if isAnnounced || list.isFinished() {
			continue
		}
		bySplit := map[*dataset.Split][]int{}
		for _, im := range permute(l.images, l.rows[list.lo:list.hi]) {
			bySplit[im.split] = append(bySplit[im.split], im.at)
		}
		for split, images := range bySplit {
			list.releases = append(list.releases, split.Prefetch(slices.Repeat(images, l.reads)))
		}
	}
}

// finish says that the images at the positions from lo up to hi are no longer needed.
func (l *lookahead) finish(lo, hi int) {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for n := l.listOf(lo); n < len(l.lists) && l.lists[n].lo < hi; n++ {
		list := &l.lists[n]
		list.finished += min(hi, list.hi) - max(lo, list.lo) // the overlap of the two ranges
		if list.isFinished() {
			list.release()
		}
	}
}

func (l *lookahead) close() {
	if l == nil {
		return
	}
	for n := range slices.Backward(l.lists) {
		l.lists[n].release()
	}
}

func (a *announcement) isFinished() bool { return a.finished == a.hi-a.lo }

// release lets the storage drop what it has prefetched for these rows.
func (a *announcement) release() {
	for _, release := range a.releases {
		release()
	}
	a.releases = nil
}

// readsForKey returns how often an image is read to get its key. The index of a pack of encoded images has the keys already.
func (w *indexing) readsForKey(row int) int {
	if w.images[row].packed && !w.inRawPack {
		return 0
	}
	return 1
}

// readsForSums returns how often an image is read for its checksums: the feature cache hashes a file before and after it is
// embedded. Images of a pack need no such read.
func (w *indexing) readsForSums(row int) int {
	if w.images[row].packed || w.encoder.Embedders[0].Cache == nil {
		return 0
	}
	return 2
}
