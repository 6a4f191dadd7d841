package archive

import (
	"slices"
	"sync"
)

// These are the limits of a pageCache. A single page may exceed the limits in bytes.
const (
	keptBytes  = 32 << 20  // Pages that nobody reads are dropped beyond this size.
	keptPages  = 64        // Pages that nobody reads are also dropped beyond this number.
	inUseBytes = 256 << 20 // A reader of another page waits if the pages in use would exceed this size.
)

// pageCache holds the Parquet pages that were decoded last. It reuses their buffers and limits how many pages are decoded at
// once, so that memory depends on the size of a page and not on the number of readers. The zero value is ready.
type pageCache struct {
	mu        sync.Mutex
	changed   *sync.Cond // changed is signalled when a page has been decoded or released.
	slots     []*slot    // slots are ordered from the least to the most recently used.
	decodings int        // decodings counts the decoded pages, for tests.
}

// slot holds a decoded page.
type slot struct {
	page *page
	// bytes is the memory that the slot counts for. ready says that the decoding has succeeded.
	bytes   int64
	readers int
	ready   bool
	decoded
}

// use calls read with the decoded page p, which is valid until read returns. It may wait until other readers have returned.
func (c *pageCache) use(p *page, read func(*decoded)) error {
	s, mustDecode := c.acquire(p)
	defer c.release(s)
	if mustDecode {
		err := p.decode(&s.decoded)
		if err != nil {
			return err
		}
		c.mu.Lock()
		s.ready = true
		c.changed.Broadcast()
		c.mu.Unlock()
	}
	read(&s.decoded)
	return nil
}

// holds reports whether p is decoded at this moment.
func (c *pageCache) holds(p *page) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.ContainsFunc(c.slots, func(s *slot) bool { return s.page == p && s.ready })
}

// acquire returns the slot of p, and reports whether the caller must decode p into it.
func (c *pageCache) acquire(p *page) (s *slot, mustDecode bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.changed == nil {
		c.changed = sync.NewCond(&c.mu)
	}
	for {
		// If p is decoded, its slot is shared. If p has no slot, it gets one once there is room, or once no page is in use.
		// Otherwise, and while another reader decodes p, the caller waits.
		at := slices.IndexFunc(c.slots, func(s *slot) bool { return s.page == p })
		if at >= 0 && c.slots[at].ready {
			s = c.slots[at]
			s.readers++
			c.slots = append(slices.Delete(c.slots, at, at+1), s)
			return s, false
		}
		_, inUse := c.bytes()
		if at < 0 && (inUse == 0 || inUse+p.memory() <= inUseBytes) {
			return c.addSlot(p), true
		}
		c.changed.Wait() // Another reader is decoding or copying, which always ends in release.
	}
}

// addSlot drops the unused slots that exceed the limits, oldest first. It then adds a slot for p, which reuses the buffers of
// the largest dropped slot.
func (c *pageCache) addSlot(p *page) *slot {
	largest := new(slot) // the largest dropped slot; without buffers if none is dropped
	for len(c.slots) > 0 {
		all, _ := c.bytes()
		hasRoom := all+p.memory() <= keptBytes && len(c.slots) < keptPages
		oldest := slices.IndexFunc(c.slots, func(s *slot) bool { return s.readers == 0 }) // -1 if all slots are in use
		if hasRoom || oldest < 0 {
			break
		}
		if c.slots[oldest].bytes > largest.bytes {
			largest = c.slots[oldest]
		}
		c.slots = slices.Delete(c.slots, oldest, oldest+1)
	}
	s := &slot{page: p, bytes: max(largest.bytes, p.memory()), readers: 1, decoded: largest.decoded}
	c.slots = append(c.slots, s)
	c.decodings++
	return s
}

// release ends a reader's use of a slot, and wakes the readers that wait.
func (c *pageCache) release(s *slot) {
	c.mu.Lock()
	defer c.mu.Unlock()
	s.readers--
	if !s.ready { // Decoding the page has failed.
		c.slots = slices.DeleteFunc(c.slots, func(other *slot) bool { return other == s })
	}
	c.changed.Broadcast()
}

// bytes returns the size of all slots, and of those that have readers.
func (c *pageCache) bytes() (all, inUse int64) {
	for _, s := range c.slots {
		all += s.bytes
		if s.readers > 0 {
			inUse += s.bytes
		}
	}
	return all, inUse
}

// clear drops all pages, none of which may be in use.
func (c *pageCache) clear() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.slots = nil
}
