package serve

import (
	"bytes"
	"container/list"
	"context"
	"fmt"
	"image/jpeg"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/metrixml/metrix/internal/embeddings/vectors"
)

const (
	thumbnailBytes = 64 << 20 // size of the cache
	entryBytes     = 256      // overhead of a cached thumbnail, besides its JPEG file
	// thumbnailPatience is how long a thumbnail waits for a moment without queries. A server that is never idle must still show its page.
	thumbnailPatience = 2 * time.Second
	// waitingThumbnails is how many thumbnails may wait for their turn. More would use up the bytes in flight that queries need.
	waitingThumbnails = 512
)

// image responds with a scaled copy of an image of the index: a thumbnail or, with large=1, one that fills a screen.
func (s *Server) image(w http.ResponseWriter, r *http.Request) {
	q, err := readQuestion(r, imageParameters)
	if err != nil {
		fail(w, err)
		return
	}
	q.nameIgnored(w)                  // This tells the client which of its parameters the route does not accept.
	p := s.shelf.current(r.Context()) // the live pair of a model and an index
	row, err := p.index.rowOfImage(r.PathValue("number"), q)
	if err != nil {
		fail(w, notFound{err})
		return
	}
	side := 2 * imageSide // for screens with two pixels per CSS pixel
	if q.large {
		side = screenSide
	}
	tag := fmt.Sprintf(`"%x-%d"`, p.keyOf(row), side)
	setCacheHeaders := func() { // A row number may come to mean another image, so browsers must revalidate.
		w.Header().Set("ETag", tag)
		w.Header().Set("Cache-Control", "private, no-cache")
	}
	if strings.Contains(r.Header.Get("If-None-Match"), tag) {
		setCacheHeaders()
		w.WriteHeader(http.StatusNotModified)
		return
	}
	file, err := s.thumbnails.get(r.Context(), tag, &s.queries, func() ([]byte, error) {
		img, err := p.index.images.Image(row)
		if err != nil {
			return nil, notFound{fmt.Errorf("image %d cannot be read any more: %w", row, err)}
		}
		var b bytes.Buffer
		err = jpeg.Encode(&b, shrink(img, side), &jpeg.Options{Quality: 85})
		return bytes.Clone(b.Bytes()), err
	})
	if err != nil {
		fail(w, err)
		return
	}
	setCacheHeaders()
	send(w, "image/jpeg", file)
}

// rowOfImage finds the row that a request names by its number. Numbers can change when images are added. If the request also gives
// a path and a box, these find the image all the same.
func (x *Index) rowOfImage(number string, q *question) (int, error) {
	row, err := strconv.Atoi(number)
	exists := err == nil && row >= 0 && row < x.Len()
	if exists {
		pathFits := q.path == "" || q.path == x.Paths[row]
		if pathFits && (q.box == nil || *q.box == boxOf(&x.Table, row)) {
			return row, nil
		}
	}
	switch {
	case q.path != "":
		return x.rowOf(q.path, q.box)
	case exists: // Without a path, only a box can have failed to fit.
		return 0, fmt.Errorf("image %d has not the box %v", row, *q.box)
	}
	return 0, fmt.Errorf("the images have the numbers 0 to %d", x.Len()-1)
}

// keyOf identifies a row's image by its content hash and its box, so that its thumbnails outlast a reload. If the index has no
// hashes, it uses the index's version and the row.
func (p *pair) keyOf(row int) vectors.Key {
	r := p.index.Row(row)
	if r.Content == (vectors.Key{}) {
		return vectors.KeyOf(fmt.Append(nil, p.from.index, row))
	}
	return vectors.KeyOf(fmt.Append(r.Content[:], r.Box))
}

// thumbnails is an LRU cache of thumbnails. It renders one at a time, between queries.
type thumbnails struct {
	turn    *semaphore.Weighted // held while a thumbnail is rendered
	waiting atomic.Int64        // number of requests that render or wait for their turn

	mu        sync.Mutex
	freeBytes int
	recent    list.List // thumbnail values, the most recently used first
	byTag     map[string]*list.Element
}

type thumbnail struct {
	tag  string
	file []byte
}

func newThumbnails(bytes int) *thumbnails {
	return &thumbnails{turn: semaphore.NewWeighted(1), freeBytes: bytes, byTag: map[string]*list.Element{}}
}

// get returns a thumbnail from the cache, or from render. Rendering waits up to thumbnailPatience for a moment without queries.
func (t *thumbnails) get(ctx context.Context, tag string, queries *activity, render func() ([]byte, error)) ([]byte, error) {
	if file := t.cached(tag); file != nil {
		return file, nil
	}
	defer t.waiting.Add(-1)
	if t.waiting.Add(1) > waitingThumbnails {
		return nil, errBusy
	}
	// The patience runs from here, so the wait for the turn counts towards it. It ends only the wait for the queries.
	patience, cancel := context.WithTimeout(ctx, thumbnailPatience)
	defer cancel()
	if err := t.turn.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	defer t.turn.Release(1)
	if file := t.cached(tag); file != nil { // another request has made it meanwhile
		return file, nil
	}
	queries.wait(patience)
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	file, err := render()
	if err == nil {
		t.add(thumbnail{tag, file})
	}
	return file, err
}

// cached returns the file with a tag and marks it as the most recently used, or returns nil.
func (t *thumbnails) cached(tag string) []byte {
	t.mu.Lock()
	defer t.mu.Unlock()
	e := t.byTag[tag]
	if e == nil {
		return nil
	}
	t.recent.MoveToFront(e)
	return e.Value.(thumbnail).file
}

// add stores a thumbnail, and evicts the least recently used ones until the cache fits its size.
func (t *thumbnails) add(entry thumbnail) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.byTag[entry.tag] = t.recent.PushFront(entry)
	t.freeBytes -= len(entry.file) + entryBytes
	for t.freeBytes < 0 {
		oldest := t.recent.Remove(t.recent.Back()).(thumbnail)
		delete(t.byTag, oldest.tag)
		t.freeBytes += len(oldest.file) + entryBytes
	}
}
