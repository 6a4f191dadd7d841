package indexer

import (
	"cmp"
	"slices"
	"sync"

	"github.com/metrixml/metrix/dataset"
)

const (
	announcedBytes = 16 << 20 // at a time; the last request of an announcement may be short
	aheadBytes     = 64 << 20 // that are announced beyond the image being read
)

// readingOrder returns the rows in the order in which they are embedded. A pack is sorted by class, and is read from its start to its end
// unless the engine's bits depend on the batch.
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

// lookahead announces the images of some rows to a pack in a bucket, before they are read. The nil lookahead announces nothing.
type lookahead struct {
	images []setImage // in the order of reading
	starts []int64    // the bytes before each image
	reads  int        // of each image

	mu   sync.Mutex
	next int // the first image that was not announced
}

// lookahead returns that of some rows, each of which will be read so many times.
func (w *indexing) lookahead(rows []int, reads int) *lookahead {
	if !w.remote {
		return nil
	}
	l := &lookahead{images: permute(w.images, rows), starts: make([]int64, len(rows)+1), reads: reads}
	for k, im := range l.images {
		_, length := im.split.Extent(im.at)
		l.starts[k+1] = l.starts[k] + length
	}
	return l
}

// reach is called before image k is read. Images that the feature cache has are not read, so long runs of them are not fetched.
func (l *lookahead) reach(k int) {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for l.next < len(l.images) && l.starts[l.next] < l.starts[k]+aheadBytes {
		if l.starts[l.next]+aheadBytes < l.starts[k] {
			l.next++
			continue
		}
		lists := map[*dataset.Split][]int{}
		for end := l.starts[l.next] + announcedBytes; l.next < len(l.images) && l.starts[l.next] < end; l.next++ {
			im := l.images[l.next]
			lists[im.split] = append(lists[im.split], im.at)
		}
		for split, list := range lists {
			split.Ahead(func() []int { return slices.Repeat(list, l.reads) })
		}
	}
}
