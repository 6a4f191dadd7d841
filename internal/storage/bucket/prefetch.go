package bucket

import (
	"cmp"
	"slices"
	"sync"
)

// A Reader (reader.go) reads one large object, and its prefetcher fetches in advance what will be read. Ahead queues requests for
// spans, startRequests starts them as far as there is room, loadRequest loads the bytes of one, and take hands a span to Reader.Read.
//
// Reader.ahead is the prefetcher. The Reader also has the context, which Close cancels, and the cache file, a sparse copy of the
// object on the local disk. The methods of prefetcher must be called with its lock held.

// Span is a byte range of an object that will be read. Valid reports whether some bytes are those of the span, such as by
// their checksum. Any two spans must be equal or disjoint.
type Span struct {
	Offset, Length int64
	Valid          func([]byte) bool
}

const (
	mostRequestsInFlight = 256       // concurrent requests; at 30 ms each, they deliver 8 500 scattered images/s
	prefetchBytes        = 128 << 20 // bytes that may wait in memory for their reads; further requests wait for room
	requestBytes         = 4 << 20   // a request ends with the span that reaches this size
	mostRecentCalls      = 64        // calls of Ahead, after which a span is no longer expected to be read
)

// prefetcher fetches the spans that Reader.Ahead announces, in order. It keeps each span in memory until it has been read as often
// as it was announced.
type prefetcher struct {
	fetchers sync.WaitGroup // the goroutines of the requests in flight, for which Reader.Close waits

	mu        sync.Mutex            // guards the fields below, and the counters of spans and requests
	wanted    map[int64]*wantedSpan // the announced spans, by offset
	calls     [][]*wantedSpan       // the spans of each of the last calls of Ahead, the oldest first
	queue     []*request            // the requests that have not started
	heldBytes int64                 // bytes of the requests that have left the queue and are still wanted
	running   int                   // requests in flight
}

// wantedSpan is an announced span that has yet to be read.
type wantedSpan struct {
	Span
	request      *request // the request that fetches the span; nil once the span is forgotten
	pendingReads int      // reads that are still expected
	recentCalls  int      // calls in prefetcher.calls that list the span
}

// request fetches adjacent spans.
type request struct {
	spans          []Span    // in ascending order; only loadRequest reads them, and it overwrites the slice
	offset, size   int64     // the range of the object that the spans cover
	numWantedSpans int       // the number of its spans that are still wanted
	reservedBytes  int64     // its share of prefetcher.heldBytes: 0 in the queue, and size once it has started
	once           sync.Once // lets loadRequest fill data only once
	data           []byte    // the bytes of all spans
}

// Ahead announces spans that will be read, and starts to prefetch them. It does not wait. It sorts spans in place.
func (r *Reader) Ahead(spans []Span) {
	slices.SortFunc(spans, func(a, b Span) int { return cmp.Compare(a.Offset, b.Offset) })
	p := &r.ahead
	p.mu.Lock()
	defer p.mu.Unlock()
	p.freeFinishedCalls()
	p.calls = append(p.calls, p.enqueue(spans))
	if len(p.calls) > mostRecentCalls {
		p.expireOldestCall()
	}
	r.startRequests()
}

// enqueue expects one more read of each of some sorted spans, and returns their records. Spans that are not wanted yet join the
// queue, adjacent ones in one request.
func (p *prefetcher) enqueue(spans []Span) (call []*wantedSpan) {
	var req *request // the last request that this call has queued
	for _, s := range spans {
		w := p.wanted[s.Offset]
		if w == nil {
			extendsRequest := req != nil && req.offset+req.size == s.Offset && req.size < requestBytes
			if !extendsRequest {
				req = &request{offset: s.Offset}
				p.queue = append(p.queue, req)
			}
			req.spans = append(req.spans, s)
			req.size += s.Length
			req.numWantedSpans++
			w = &wantedSpan{Span: s, request: req}
			p.wanted[s.Offset] = w
		}
		w.pendingReads++
		w.recentCalls++
		call = append(call, w)
	}
	return call
}

// expireOldestCall drops the unread spans that only the oldest call lists, so that they do not hold memory for ever.
func (p *prefetcher) expireOldestCall() {
	for _, w := range p.calls[0] {
		w.recentCalls--
		if w.recentCalls == 0 && w.pendingReads > 0 {
			p.forget(w)
		}
	}
	p.calls = slices.Delete(p.calls, 0, 1)
}

// freeFinishedCalls frees the lists of the calls whose spans have all been read. Their places in p.calls stay, since these count
// the age of the other calls.
func (p *prefetcher) freeFinishedCalls() {
	for i, call := range p.calls {
		if !slices.ContainsFunc(call, func(w *wantedSpan) bool { return w.pendingReads > 0 }) {
			p.calls[i] = nil
		}
	}
}

// forget drops a span, and frees its request's share of the memory limit if no other span needs it. The caller holds the lock.
func (p *prefetcher) forget(w *wantedSpan) {
	delete(p.wanted, w.Offset)
	w.request.numWantedSpans--
	if w.request.numWantedSpans == 0 {
		p.heldBytes -= w.request.reservedBytes
	}
	w.request = nil // p.calls may still list the span, which must not keep the request's bytes alive.
}

// startRequests starts requests while there is room. The caller holds the lock.
func (r *Reader) startRequests() {
	p := &r.ahead
	for len(p.queue) > 0 && r.ctx.Err() == nil {
		req := p.queue[0]
		hasRoom := p.running < mostRequestsInFlight && p.heldBytes < prefetchBytes
		if req.numWantedSpans > 0 && !hasRoom {
			return
		}
		p.queue[0] = nil // The queue's array must not keep the request's bytes alive.
		p.queue = p.queue[1:]
		if req.numWantedSpans == 0 { // Nobody wants the request any more.
			continue
		}
		req.reservedBytes = req.size
		p.heldBytes += req.size
		p.running++
		p.fetchers.Go(func() {
			r.loadRequest(req)
			p.mu.Lock()
			defer p.mu.Unlock()
			p.running--
			r.startRequests()
		})
	}
}

// loadRequest returns the bytes of a request. The first caller loads them from the disk cache or the store, and other callers wait
// for it. If the loading fails, the bytes do not pass Span.Valid.
func (r *Reader) loadRequest(req *request) []byte {
	req.once.Do(func() {
		req.data = make([]byte, req.size)
		// The cache file may lack any of the bytes. One request fetches all from the first invalid span to the last.
		_, _ = r.cacheFile.ReadAt(req.data, req.offset)
		missing := slices.DeleteFunc(req.spans, func(s Span) bool { return s.Valid(req.data[s.Offset-req.offset:][:s.Length]) })
		if len(missing) == 0 {
			return
		}
		last := missing[len(missing)-1]
		start, end := missing[0].Offset, last.Offset+last.Length
		// fetch reads from the store, and also fills the cache file.
		_ = r.fetch(req.data[start-req.offset:end-req.offset], start) // Read retries after an error.
	})
	return req.data
}

// take copies the announced span at an offset into dst. It reports false if no such span was announced. If the span's
// request has not started yet, take loads it itself. The bytes may be invalid, so the caller must check them.
func (r *Reader) take(dst []byte, offset int64) bool {
	p := &r.ahead
	p.mu.Lock()
	w := p.wanted[offset]
	if w == nil {
		p.mu.Unlock()
		return false
	}
	req := w.request
	w.pendingReads--
	if w.pendingReads == 0 {
		p.forget(w)
		r.startRequests()
	}
	p.mu.Unlock()
	copy(dst, r.loadRequest(req)[offset-req.offset:])
	return true
}
