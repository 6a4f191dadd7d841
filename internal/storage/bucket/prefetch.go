package bucket

import (
	"cmp"
	"slices"
	"sync"
)

// Span is a byte range of an object that will be read. Valid checks its bytes, as in Reader.Read. Any two spans must be equal or
// disjoint.
type Span struct {
	Offset, Length int64
	Valid          func([]byte) bool
}

const (
	transfers     = 256       // concurrent requests; at 30 ms each, they deliver 8 500 scattered images/s
	prefetchBytes = 128 << 20 // bytes that may wait in memory for their reads; further requests wait for room
	requestBytes  = 4 << 20   // a request ends with the span that reaches this size
	maxAge        = 64        // calls of Ahead, after which a span is no longer expected to be read
)

// prefetcher fetches the spans that Reader.Ahead announces, in order. It keeps each span in memory until it has been read as often
// as it was announced.
type prefetcher struct {
	fetchers sync.WaitGroup

	mu      sync.Mutex
	wanted  map[int64]*wanted // the announced spans, by offset
	calls   [][]*wanted       // the spans of the last calls of Ahead
	queue   []*request
	held    int64 // bytes of the requests that have left the queue and are still wanted
	running int
}

// wanted is an announced span that has yet to be read.
type wanted struct {
	Span
	request      *request
	reads, calls int // the reads that are still expected, and the recent calls of Ahead that list the span
}

// request fetches adjacent spans.
type request struct {
	spans        []Span
	offset, size int64
	wanted       int   // the number of its spans that are still wanted
	held         int64 // its share of prefetcher.held
	once         sync.Once
	data         []byte
}

// Ahead announces spans that will be read, and starts to prefetch them. It does not wait.
func (r *Reader) Ahead(spans []Span) {
	slices.SortFunc(spans, func(a, b Span) int { return cmp.Compare(a.Offset, b.Offset) })
	p := &r.ahead
	p.mu.Lock()
	defer p.mu.Unlock()
	// The spans that are new join the queue, adjacent ones in one request. A span that is still wanted only expects one more read.
	p.dropRead()
	var q *request
	var call []*wanted
	for _, s := range spans {
		w := p.wanted[s.Offset]
		if w == nil {
			if q == nil || q.offset+q.size != s.Offset || q.size >= requestBytes {
				q = &request{offset: s.Offset}
				p.queue = append(p.queue, q)
			}
			q.spans, q.size, q.wanted = append(q.spans, s), q.size+s.Length, q.wanted+1
			w = &wanted{Span: s, request: q}
			p.wanted[s.Offset] = w
		}
		w.reads, w.calls, call = w.reads+1, w.calls+1, append(call, w)
	}
	// The oldest call then expires. An unread span that no later call lists is dropped, so that it does not hold memory for ever.
	if p.calls = append(p.calls, call); len(p.calls) > maxAge {
		for _, w := range p.calls[0] {
			if w.calls--; w.calls == 0 && w.reads > 0 {
				p.forget(w)
			}
		}
		p.calls = slices.Delete(p.calls, 0, 1)
	}
	r.advance()
}

// dropRead frees the lists of the calls whose spans have all been read.
func (p *prefetcher) dropRead() {
	for i, call := range p.calls {
		if !slices.ContainsFunc(call, func(w *wanted) bool { return w.reads > 0 }) {
			p.calls[i] = nil
		}
	}
}

// forget drops a span, and frees its request's share of the memory limit if no other span needs it. The caller holds the lock.
func (p *prefetcher) forget(w *wanted) {
	delete(p.wanted, w.Offset)
	if w.request.wanted--; w.request.wanted == 0 {
		p.held -= w.request.held
	}
	w.request = nil
}

// advance starts requests while there is room. The caller holds the lock.
func (r *Reader) advance() {
	p := &r.ahead
	// A request that nobody wants any more leaves the queue even if there is no room.
	for len(p.queue) > 0 && r.ctx.Err() == nil && (p.queue[0].wanted == 0 || p.running < transfers && p.held < prefetchBytes) {
		q := p.queue[0]
		p.queue[0], p.queue = nil, p.queue[1:]
		if q.wanted == 0 {
			continue
		}
		q.held, p.held, p.running = q.size, p.held+q.size, p.running+1
		p.fetchers.Go(func() {
			r.serve(q)
			p.mu.Lock()
			defer p.mu.Unlock()
			p.running--
			r.advance()
		})
	}
}

// serve returns the bytes of a request. The first caller loads them from the disk cache or the store. If that fails, the bytes do
// not pass Span.Valid.
func (r *Reader) serve(q *request) []byte {
	q.once.Do(func() {
		q.data = make([]byte, q.size)
		// kept is the cache file, which may lack any of the bytes. One request fetches all from the first invalid span to the last.
		_, _ = r.kept.ReadAt(q.data, q.offset)
		if missing := slices.DeleteFunc(q.spans, func(s Span) bool { return s.Valid(q.data[s.Offset-q.offset:][:s.Length]) }); len(missing) > 0 {
			first, last := missing[0], missing[len(missing)-1]
			_ = r.fetch(q.data[first.Offset-q.offset:last.Offset+last.Length-q.offset], first.Offset) // Read retries after an error.
		}
	})
	return q.data
}

// take copies the announced span at an offset into dst. It reports false if no such span was announced.
func (r *Reader) take(dst []byte, offset int64) bool {
	p := &r.ahead
	p.mu.Lock()
	w := p.wanted[offset]
	if w == nil {
		p.mu.Unlock()
		return false
	}
	q := w.request
	if w.reads--; w.reads == 0 {
		p.forget(w)
		r.advance()
	}
	p.mu.Unlock()
	copy(dst, r.serve(q)[offset-q.offset:])
	return true
}
