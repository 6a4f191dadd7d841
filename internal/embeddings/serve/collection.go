package serve

import (
	"context"
	"io/fs"
	"log/slog"
	"os"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"github.com/metrixml/metrix/internal/embeddings/vectors"
)

// collection is a file of vectors and the pictures that it was made of.
type collection struct {
	*Index
	pictures *Pictures
}

// Shelf has the collection that a server searches. A file that was replaced, such as by embed --update, is loaded in the
// background while the old one is searched.
type Shelf struct {
	path  string
	maker vectors.Maker
	rule  string // of the predictions
	now   atomic.Pointer[collection]

	mu   sync.Mutex // held while a file is read; others go on with the last one
	seen fs.FileInfo
}

// A file of up to smallIndex bytes takes milliseconds to load, so the next request does that and never sees the old one.
const (
	smallIndex   = 16 << 20
	pollInterval = time.Second
)

// NewShelf begins with vectors that were read from a file as it was seen. rule is that of NewIndex.
func NewShelf(path string, index *vectors.Set, rule string, seen fs.FileInfo) (*Shelf, error) {
	s := &Shelf{path: path, maker: index.Maker, rule: rule, seen: seen}
	return s, s.put(index)
}

// put replaces the collection. Requests may still use the old one, so it is left to the garbage collector, which also closes
// the file of its pack.
func (s *Shelf) put(index *vectors.Set) error {
	p, err := OpenPictures(&index.Table)
	if err != nil {
		return err
	}
	s.now.Store(&collection{NewIndex(index, s.rule), p})
	return nil
}

// current returns the collection, after a look at its file.
func (s *Shelf) current() *collection {
	if info, err := os.Stat(s.path); err == nil && info.Size() <= smallIndex && s.mu.TryLock() {
		defer s.mu.Unlock()
		s.reload(info)
	}
	return s.now.Load()
}

// watch loads large files until ctx ends.
func (s *Shelf) watch(ctx context.Context) {
	for tick := time.Tick(pollInterval); ; {
		select {
		case <-ctx.Done():
			return
		case <-tick:
		}
		if info, err := os.Stat(s.path); err == nil && info.Size() > smallIndex {
			s.mu.Lock()
			replaced := s.reload(info)
			s.mu.Unlock()
			if replaced {
				debug.FreeOSMemory()
			}
		}
	}
}

// reload reads the file unless it has been seen, and reports whether it did.
func (s *Shelf) reload(info fs.FileInfo) bool {
	if s.seen != nil && os.SameFile(s.seen, info) && s.seen.Size() == info.Size() && s.seen.ModTime().Equal(info.ModTime()) {
		return false
	}
	s.seen = info
	index, err := vectors.Read(s.path)
	if err == nil {
		err = s.maker.Check(s.path, index.Maker)
	}
	if err == nil {
		err = s.put(index)
	}
	if err != nil {
		slog.Warn("the new file of embeddings is not used", "err", err)
	} else {
		slog.Info("new embeddings are searched", "file", s.path, "images", index.Len())
	}
	return true
}

// Close closes the pack that the images are in.
func (s *Shelf) Close() error { return s.now.Load().pictures.Close() }
