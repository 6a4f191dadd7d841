package archive

import (
	"slices"
	"sync"
)

// These are the limits of a pageCache. A single page may exceed the limits in bytes.
const (
	keptBytes  = 32 << 20  // Pages that nobody reads are dropped while all pages together exceed this size.
	keptPages  = 64        // Pages that nobody reads are also dropped beyond this number.
	inUseBytes = 256 << 20 // A reader of another page waits if the pages in use would exceed this size.
)

// pageCache holds the Parquet pages that were decoded last. It reuses their buffers and limits how many pages are decoded at
// once, so that memory depends on the size of a page and not on the number of readers. The zero value is ready.
//
// A page is the unit in which Parquet compresses a column. The type page only says where one lies, and its method memoryToDecode
// returns the bytes that it needs. The type decoded has its contents (parquetpages.go).
type pageCache struct {
	mu        sync.Mutex // mu guards all fields, and those of the slots except decoded.
	changed   *sync.Cond // changed is signalled when a page has been decoded or released.
	slots     []*slot    // slots are ordered from the least to the most recently used.
	decodings int        // decodings counts the decoded pages, for tests.
}

// slot holds a decoded page.
type slot struct {
	page    *page
	bytes   int64 // bytes is the memory that the slot counts for. Reused buffers may make it more than the page needs.
	readers int   // readers counts the calls of use that hold the slot, including the one that decodes it.
	ready   bool  // ready says that the decoding has succeeded.
	decoded       // decoded is written only by the reader that has added the slot, before ready is set.
}

// use calls read with the decoded page p, which is valid until read returns. It may wait until other readers have returned.
// read must not change the page, which other readers may share.
func (c *pageCache) use(p *page, read func(*decoded)) error {
	s, mustDecode := c.acquire(p)
	defer c.release(s)
	if mustDecode {
		err := p.decode(&s.decoded) // This runs without the lock. After an error, release removes the slot.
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

// acquire returns the slot of p, and reports whether the caller must decode p into it. The caller must release the slot.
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
			c.slots = append(slices.Delete(c.slots, at, at+1), s) // It is now the most recently used.
			return s, false
		}
		_, inUse := c.totalBytes()
		if at < 0 && (inUse == 0 || inUse+p.memoryToDecode() <= inUseBytes) {
			return c.addSlot(p), true
		}
		c.changed.Wait() // Another reader is decoding or copying, which always ends in release.
	}
}

// addSlot drops the unused slots that exceed the limits, oldest first. It then adds a slot for p, which reuses the buffers of
// the largest dropped slot. The caller holds c.mu.
func (c *pageCache) addSlot(p *page) *slot {
	largest := new(slot) // the largest dropped slot; without buffers if none is dropped
	for len(c.slots) > 0 {
		all, _ := c.totalBytes()
		hasRoom := all+p.memoryToDecode() <= keptBytes && len(c.slots) < keptPages
		oldest := slices.IndexFunc(c.slots, func(s *slot) bool { return s.readers == 0 }) // -1 if all slots are in use
		if hasRoom || oldest < 0 {
			break
		}
		if c.slots[oldest].bytes > largest.bytes {
			largest = c.slots[oldest]
		}
		c.slots = slices.Delete(c.slots, oldest, oldest+1)
	}
	s := &slot{page: p, bytes: max(largest.bytes, p.memoryToDecode()), readers: 1, decoded: largest.decoded}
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

// totalBytes returns the size of all slots, and of those that have readers. The caller holds c.mu.
func (c *pageCache) totalBytes() (all, inUse int64) {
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
