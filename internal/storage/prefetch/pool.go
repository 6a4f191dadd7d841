// Package prefetch reads files before they are needed, so that the threads which decode them do not wait for a file server.
//
// A consumer announces a list of items to a Pool, and later takes each. It reads an item itself if the pool does not have it, for lack
// of room or after an error. Prefetching therefore changes no result and no error, and no consumer waits for another.
// The pool rests while a Gauge says that reads come from memory anyway.
package prefetch

import (
	"slices"
	"sync"
)

// These are the limits of a pool. An item's bytes count from the start of its read until it is taken.
const (
	Readers   = 64 // concurrent reads; at 3 ms for a file, they deliver 21 000 files/s
	MostBytes = 64 << 20

	// Reads begin only while the pool holds less than these sizes, which leave room for items that are larger than expected. A list
	// from which nothing was taken yet has the lower limit, so that the batches of a paused loader leave room for an evaluation.
	inUseListLimit  = MostBytes / 4 * 3
	unusedListLimit = inUseListLimit / 2

	mostLists = 1024 // Beyond this number, the oldest list is no longer expected to be taken.
)

// Fetch reads an item. It calls fits before it allocates the item's bytes, and fails if they do not fit. It may call fits again
// with another size, which replaces the first size.
type Fetch[K, V any] func(key K, fits func(bytes int64) bool) (V, error)

// Pool prefetches the items of one storage in the order of their announcement. It is safe for concurrent use.
type Pool[K comparable, V any] struct {
	gauge      *Gauge // gauge says whether the storage is slow enough to prefetch. The pool only reads it; others feed it.
	fetch      Fetch[K, V]
	maxReaders int
	allReads   sync.WaitGroup // Close waits here for the reads of all lists.

	mu            sync.Mutex          // mu guards the fields below, and those of all lists and items.
	lists         []*list[K, V]       // lists has the lists with remaining items, the oldest first.
	wanted        map[K][]*item[K, V] // wanted has an item for each list with the key, the oldest first.
	readsInFlight int                 // readsInFlight is limited by maxReaders.
	// heldBytes is the size of the items that are being read, or wait to be taken.
	heldBytes    int64
	averageBytes int64 // averageBytes is a moving average of the items' bytes. A read reserves that much until it knows its size.
}

// list has the items of one call of Announce.
type list[K, V any] struct {
	queue []*item[K, V] // queue is the tail of items that beginReads has not reached yet.
	items []*item[K, V] // items has one item for each distinct key, also after it is dropped.
	// remaining counts the items that were neither taken nor dropped.
	remaining int
	// inUse says that a consumer has begun to take the items.
	inUse    bool
	released bool           // released says that dropList has given the list up.
	ownReads sync.WaitGroup // The release function of Announce waits here for the reads of this list.
}

// item is one key of a list. It is dropped once the pool expects no more takes of it, and pendingTakes is then 0.
type item[K, V any] struct {
	key          K
	list         *list[K, V]
	pendingTakes int      // pendingTakes is the number of calls of Take that are still expected.
	bytes        int64    // bytes is what the item has added to Pool.heldBytes.
	read         *read[V] // read is nil before the read begins, and after the item is dropped.
}

// read is one call of Fetch. Its value and err are valid once done is closed.
type read[V any] struct {
	done  chan struct{}
	value V
	err   error
}

// NewPool returns a pool with at most readers reads in flight. It has goroutines only while it reads.
func NewPool[K comparable, V any](gauge *Gauge, readers int, fetch Fetch[K, V]) *Pool[K, V] {
	return &Pool[K, V]{gauge: gauge, fetch: fetch, maxReaders: readers, wanted: map[K][]*item[K, V]{}}
}

// Announce says that some items will be taken soon, once for each time that they are listed. Each item is read only once.
// release drops the items that were not taken, and waits for their reads.
func (p *Pool[K, V]) Announce(keys []K) (release func()) {
	if len(keys) == 0 {
		return func() {}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	l := new(list[K, V])
	for _, key := range keys {
		itemsOfKey := p.wanted[key]
		// A key that this list repeats gets one more take, and no second item.
		if len(itemsOfKey) > 0 && itemsOfKey[len(itemsOfKey)-1].list == l {
			itemsOfKey[len(itemsOfKey)-1].pendingTakes++
			continue
		}
		it := &item[K, V]{key: key, list: l, pendingTakes: 1}
		p.wanted[key] = append(itemsOfKey, it)
		l.items = append(l.items, it)
	}
	l.queue = l.items
	l.remaining = len(l.items)
	p.lists = append(p.lists, l)
	if len(p.lists) > mostLists {
		p.dropList(p.lists[0])
	}
	p.beginReads()
	return func() {
		p.mu.Lock()
		p.dropList(l)
		p.beginReads()
		p.mu.Unlock()
		l.ownReads.Wait()
	}
}

// Take returns an item if it was prefetched, and waits for a read in flight. Callers that take the same item share its value.
// A failed read counts as not found, so the caller reads the item itself and meets the error there. A nil Pool has nothing.
func (p *Pool[K, V]) Take(key K) (value V, found bool) {
	if p == nil {
		return value, false
	}
	r := p.claim(key)
	if r == nil {
		return value, false
	}
	<-r.done
	return r.value, r.err == nil
}

// claim counts a take of an item, and returns its read if that has begun.
func (p *Pool[K, V]) claim(key K) *read[V] {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.wanted[key]) == 0 {
		return nil
	}
	it := p.wanted[key][0]
	it.list.inUse = true
	// An item with further takes is read now, even if all readers are busy, since that one read serves these takes too.
	if it.read == nil && it.pendingTakes > 1 && p.gauge.Slow() {
		p.beginRead(it)
	}
	r := it.read
	// The item is dropped at its last take, or at once if no read has begun, since the consumer then reads it itself.
	if r == nil || it.pendingTakes == 1 {
		p.drop(it)
	} else {
		it.pendingTakes--
	}
	p.beginReads()
	return r
}

// Close drops all items and waits for their reads. The pool may be nil.
func (p *Pool[K, V]) Close() {
	if p == nil {
		return
	}
	p.mu.Lock()
	for _, l := range slices.Clone(p.lists) {
		p.dropList(l)
	}
	p.mu.Unlock()
	p.allReads.Wait()
}

// beginReads begins reads while there is room. Its caller holds the lock, as do the callers of beginRead, drop and dropList.
func (p *Pool[K, V]) beginReads() {
	// Slow is false while reads come from memory, where prefetching gains nothing.
	if !p.gauge.Slow() {
		return
	}
	for _, l := range p.lists {
		limit := int64(unusedListLimit)
		if l.inUse {
			limit = inUseListLimit
		}
		for len(l.queue) > 0 && p.readsInFlight < p.maxReaders && p.heldBytes+p.averageBytes <= limit {
			it := l.queue[0]
			l.queue = l.queue[1:]
			// The item may have been dropped meanwhile, or claim may have begun its read.
			if it.pendingTakes > 0 && it.read == nil {
				p.beginRead(it)
			}
		}
	}
}

// beginRead starts the read of an item, and reserves the average size for it.
func (p *Pool[K, V]) beginRead(it *item[K, V]) {
	r := &read[V]{done: make(chan struct{})}
	it.read = r
	it.bytes = p.averageBytes
	p.heldBytes += it.bytes
	p.readsInFlight++
	it.list.ownReads.Add(1)
	p.allReads.Go(func() {
		defer it.list.ownReads.Done()
		r.value, r.err = p.fetch(it.key, func(bytes int64) bool { return p.reserve(it, bytes) })
		close(r.done)
		p.mu.Lock()
		defer p.mu.Unlock()
		p.readsInFlight--
		p.beginReads()
	})
}

// reserve replaces the expected size of an item by its real size, and reports whether that fits.
func (p *Pool[K, V]) reserve(it *item[K, V], bytes int64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	// The new size has the weight 1/8 in the moving average. It is capped, since no read could begin if the average exceeded the limit.
	p.averageBytes += (min(bytes, unusedListLimit) - p.averageBytes) / 8
	// The item was dropped during its read, and no longer counts in heldBytes. If its list is released, nobody needs it. Otherwise
	// its last consumer waits for it, and would allocate the bytes anyway, so any size is allowed.
	if it.pendingTakes == 0 {
		return !it.list.released
	}
	p.heldBytes -= it.bytes
	it.bytes = 0
	if p.heldBytes+bytes > MostBytes {
		return false
	}
	it.bytes = bytes
	p.heldBytes += bytes
	return true
}

// drop forgets an item and frees its share of the memory limit. A read in flight goes on. A list without items is removed.
func (p *Pool[K, V]) drop(it *item[K, V]) {
	it.pendingTakes = 0
	it.read = nil
	p.heldBytes -= it.bytes
	p.wanted[it.key] = without(p.wanted[it.key], it)
	if len(p.wanted[it.key]) == 0 {
		delete(p.wanted, it.key)
	}
	it.list.remaining--
	if it.list.remaining == 0 {
		p.lists = without(p.lists, it.list)
	}
}

// dropList drops the remaining items of a list. Their reads in flight fail if they have yet to reserve their size.
func (p *Pool[K, V]) dropList(l *list[K, V]) {
	l.released = true
	for _, it := range l.items {
		if it.pendingTakes > 0 {
			p.drop(it)
		}
	}
}

func without[T comparable](all []T, one T) []T {
	return slices.DeleteFunc(all, func(other T) bool { return other == one })
}
