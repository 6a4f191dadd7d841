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
	thumbnailCacheBytes = 64 << 20 // size of the cache
	entryOverheadBytes  = 256      // overhead of a cached thumbnail, besides its JPEG file
	// thumbnailPatience is how long a thumbnail waits for a moment without queries. A server that is never idle must still show its page.
	thumbnailPatience = 2 * time.Second
	// maxWaitingThumbnails is how many thumbnails may wait for their turn. The server limits the bytes of all requests in progress,
	// and more thumbnails would leave none for queries.
	maxWaitingThumbnails = 512
)

// image responds with a scaled copy of an image of the index: a thumbnail or, with large=1, one that fills a screen.
// It serves GET /images/{number}. A query is a request that embeds or searches, and takes precedence over thumbnails.
func (s *Server) image(w http.ResponseWriter, r *http.Request) {
	q, err := readQuestion(r, imageParameters) // q has the parsed parameters, such as large, path and box.
	if err != nil {
		fail(w, err)
		return
	}
	q.nameIgnored(w)                     // This tells the client which of its parameters the route does not accept.
	live := s.shelf.current(r.Context()) // the live pair of a model and an index
	row, err := live.index.rowOfImage(r.PathValue("number"), q)
	if err != nil {
		fail(w, notFound{err})
		return
	}
	// side is the most pixels of the longer side. A page shows a thumbnail at imageSide, and screens may have two pixels per CSS pixel.
	side := 2 * imageSide
	if q.large {
		side = screenSide
	}
	// The tag is both the ETag and the key in the cache.
	tag := fmt.Sprintf(`"%x-%d"`, live.keyOf(row), side)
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
		img, err := live.index.images.Image(row)
		if err != nil {
			return nil, notFound{fmt.Errorf("image %d cannot be read any more: %w", row, err)}
		}
		var encoded bytes.Buffer
		err = jpeg.Encode(&encoded, shrink(img, side), &jpeg.Options{Quality: 85})
		return bytes.Clone(encoded.Bytes()), err // The copy drops the buffer's spare capacity, which the cache would not count.
	})
	if err != nil {
		fail(w, err)
		return
	}
	setCacheHeaders()
	send(w, "image/jpeg", file)
}

// rowOfImage finds the row that a request names by its number. Numbers can change when images are added. If the request also gives
// a path and a box, these find the image all the same. A box is the part of an image file that a row has embedded, so several rows can
// have one path.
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
	entry := p.index.Row(row)
	// Content is the hash of the image file. KeyOf hashes its argument.
	if entry.Content == (vectors.Key{}) {
		return vectors.KeyOf(fmt.Append(nil, p.from.index, row))
	}
	return vectors.KeyOf(fmt.Append(entry.Content[:], entry.Box))
}

// thumbnails is an LRU cache of thumbnails. It renders one at a time, between queries.
type thumbnails struct {
	turn    *semaphore.Weighted // held while a thumbnail is rendered
	waiting atomic.Int64        // number of requests that render or wait for their turn

	mu        sync.Mutex
	freeBytes int       // the size of the cache, minus what its entries take
	recent    list.List // thumbnail values, the most recently used first
	byTag     map[string]*list.Element
}

// thumbnail is an entry of the cache: a JPEG file with its tag.
type thumbnail struct {
	tag  string
	file []byte
}

// newThumbnails returns an empty cache of the given size.
func newThumbnails(capacityBytes int) *thumbnails {
	return &thumbnails{turn: semaphore.NewWeighted(1), freeBytes: capacityBytes, byTag: map[string]*list.Element{}}
}

// get returns a thumbnail from the cache, or from render. Rendering waits up to thumbnailPatience for a moment without queries.
// The error is errBusy if too many thumbnails wait already. The result is shared, and must not be changed.
func (t *thumbnails) get(ctx context.Context, tag string, queries *activity, render func() ([]byte, error)) ([]byte, error) {
	if file := t.cached(tag); file != nil {
		return file, nil
	}
	defer t.waiting.Add(-1)
	if t.waiting.Add(1) > maxWaitingThumbnails {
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
	queries.wait(patience) // It returns once no query is in progress, or the patience has ended.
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

// add stores a thumbnail, and evicts the least recently used ones until the cache fits its size. The tag must be new.
func (t *thumbnails) add(entry thumbnail) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.byTag[entry.tag] = t.recent.PushFront(entry)
	t.freeBytes -= len(entry.file) + entryOverheadBytes
	for t.freeBytes < 0 {
		oldest := t.recent.Remove(t.recent.Back()).(thumbnail)
		delete(t.byTag, oldest.tag)
		t.freeBytes += len(oldest.file) + entryOverheadBytes
	}
}
