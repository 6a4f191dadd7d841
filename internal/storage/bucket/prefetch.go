package bucket

import (
	"cmp"
	"slices"
	"sync"
)

// Span is a part of an object that will be read, with what Read checks it by. Spans are equal or do not overlap.
type Span struct {
	Offset, Length int64
	Valid          func([]byte) bool
}

const (
	transfers     = 256       // at a time; at 30 ms each, they deliver 8 500 scattered images/s
	prefetchBytes = 128 << 20 // wait in memory for their reads; further requests wait for room
	requestBytes  = 4 << 20   // a request ends with the span that reaches this size
	maxAge        = 64        // calls of Ahead, after which a span is no longer expected to be read
)

// prefetcher fetches announced spans in order, and keeps each in memory until it has been read as often as it was announced.
type prefetcher struct {
	fetchers sync.WaitGroup

	mu      sync.Mutex
	wanted  map[int64]*wanted // by offset
	calls   [][]*wanted       // the spans of the last calls of Ahead
	queue   []*request
	held    int64 // bytes of the requests that have left the queue and are still wanted
	running int
}

type wanted struct {
	Span
	request      *request
	reads, calls int // that are still expected; that list it
}

// request fetches adjacent spans.
type request struct {
	spans        []Span
	offset, size int64
	wanted       int   // spans
	held         int64 // its share of prefetcher.held
	once         sync.Once
	data         []byte
}

// Ahead begins to fetch spans, and does not wait.
func (r *Reader) Ahead(spans []Span) {
	slices.SortFunc(spans, func(a, b Span) int { return cmp.Compare(a.Offset, b.Offset) })
	p := &r.ahead
	p.mu.Lock()
	defer p.mu.Unlock()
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

// serve returns the bytes of a request, which the first caller takes from this machine or the store. They are invalid if that fails.
func (r *Reader) serve(q *request) []byte {
	q.once.Do(func() {
		q.data = make([]byte, q.size)
		_, _ = r.kept.ReadAt(q.data, q.offset)
		if missing := slices.DeleteFunc(q.spans, func(s Span) bool { return s.Valid(q.data[s.Offset-q.offset:][:s.Length]) }); len(missing) > 0 {
			first, last := missing[0], missing[len(missing)-1]
			_ = r.fetch(q.data[first.Offset-q.offset:last.Offset+last.Length-q.offset], first.Offset) // Read tries again
		}
	})
	return q.data
}

// take reads a span that was announced, and reports whether it was.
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
