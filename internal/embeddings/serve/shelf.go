package serve

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/metrixml/metrix/internal/embeddings/encoder"
	"github.com/metrixml/metrix/internal/embeddings/vectors"
	"github.com/metrixml/metrix/internal/message/usererror"
)

// Origin says where a server's model and index come from.
type Origin struct {
	Model string // path or name of the model, as the user gave it
	Index string // path of the index; empty if only embeddings are served
	// Pinned says that the first model is kept for good, and its files are not checked again.
	Pinned bool
	// Open opens the model as it is now, for an index that may be nil.
	Open func(ctx context.Context, index *vectors.Table) (*encoder.Encoder, error)
}

// collection is an index and the images that it was made of. Requests may still use a collection after it was replaced, so it is
// left to the garbage collector, which also closes the file of its pack.
type collection struct {
	*Index
	images *Images        // reads the image files, for thumbnails
	fields func() []field // the columns that the search page offers; computed at the first call
	digest func() []byte  // a hash of the rows, which a copy of the file shares; computed at the first call
}

// newCollection makes a set of vectors searchable, and opens its images. The encoder's recipe says how a search predicts a label.
func newCollection(set *vectors.Set, e *encoder.Encoder) (*collection, error) {
	images, err := OpenImages(&set.Table)
	if err != nil {
		return nil, err
	}
	index := NewIndex(set, e.Recipe.Eval.Prediction)
	return &collection{index, images, sync.OnceValue(index.pageFields), sync.OnceValue(index.rowsDigest)}, nil
}

// versions holds the version of a model and the version of an index. A version is a string that changes when the files are replaced.
type versions struct{ model, index version }

// pair is a model with an index that it has made. It never changes, and a request uses only one, so no answer mixes two models.
type pair struct {
	model *model      // an encoder, with the goroutines that run it and a count of its users
	index *collection // nil if only embeddings are served
	from  versions    // the versions of the files that model and index were read from
}

// Shelf holds the live pair, with which a server answers, and replaces it when its files have been replaced (see refresh).
type Shelf struct {
	origin  Origin
	threads int

	swapping sync.RWMutex           // read-locked while a request registers with the model, so that a replaced model gets no new users
	now      atomic.Pointer[pair]   // the live pair
	stale    atomic.Pointer[string] // why the pair is not what the origin has now; nil if it is
	retiring sync.WaitGroup         // replaced models that still have requests

	// loading is held while files are read, during which requests go on with the last pair. It guards the following fields.
	loading sync.Mutex
	// lastAttempt has the versions of the last attempt to load, whether or not it succeeded.
	lastAttempt  versions
	retry        time.Time // when to load the versions of lastAttempt again; zero for never
	smallVersion version   // version of the index that reloadSmallIndex has last read
}

// OpenShelf loads a model and its index. Close must be called.
func OpenShelf(ctx context.Context, origin Origin, threads int) (*Shelf, error) {
	s := &Shelf{origin: origin, threads: threads}
	latest, err := origin.currentVersions(ctx) // Get the versions first: the files may be replaced while they are read.
	if err != nil {
		return nil, usererror.Mark(err)
	}
	// usererror.Mark marks an error as the user's to fix.
	var set *vectors.Set // the index: its rows (Table) and their vectors; nil without an index
	if origin.Index != "" {
		set, err = vectors.Fetch(ctx, origin.Index)
	}
	if err != nil {
		return nil, usererror.Mark(err)
	}
	m, err := s.openModel(ctx, set, func(e *encoder.Encoder) error {
		if set == nil {
			return nil
		}
		// Check refuses an index that this model has not made. mismatch tells the caller that reading the same files again cannot help.
		if err := e.Check(origin.Index, &set.Table); err != nil {
			return usererror.Mark(mismatch{err})
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	if err := s.makeLive(m, set, latest); err != nil {
		return nil, errors.Join(err, m.close())
	}
	s.lastAttempt = latest
	return s, nil
}

// openModel opens the origin's model for an index, which may be nil, unless check refuses it. The caller must close the model.
func (s *Shelf) openModel(ctx context.Context, set *vectors.Set, check func(*encoder.Encoder) error) (*model, error) {
	var table *vectors.Table
	if set != nil {
		table = &set.Table
	}
	e, err := s.origin.Open(ctx, table)
	if err != nil {
		return nil, err
	}
	m := startModel(e, s.threads)
	err = check(e)
	if err == nil && !s.origin.Pinned {
		// checkUnchanged refuses a checkpoint that was replaced while it was read. warmUp runs a forward pass, so that no request waits
		// for a compiler.
		err = errors.Join(m.checkUnchanged(), m.warmUp(ctx))
	}
	if err != nil {
		return nil, errors.Join(err, m.close())
	}
	return m, nil
}

// makeLive makes a model and an index, which may be nil, the live pair. from has the versions of their files. m may be the live model.
// A replaced model is freed once its requests have ended. After an error, the live pair is unchanged.
func (s *Shelf) makeLive(m *model, set *vectors.Set, from versions) (err error) {
	next := &pair{model: m, from: from}
	if set != nil {
		next.index, err = newCollection(set, m.Encoder)
	}
	if err != nil {
		return err
	}
	s.swapping.Lock()
	old := s.now.Swap(next)
	s.swapping.Unlock()
	if old == nil {
		return nil
	}
	slog.Info("reloaded", "model", m.Name, "images", next.rows())
	if replaced := old.model; replaced != m {
		s.retiring.Go(func() {
			if err := replaced.close(); err != nil {
				slog.Warn("the replaced model was not freed", "err", err)
			}
		})
	}
	return nil
}

// rows is the number of images that are searched.
func (p *pair) rows() int {
	if p.index == nil {
		return 0
	}
	return p.index.Len()
}

// current returns the pair for a request that embeds nothing. Its model may be freed at any time, but its index stays valid.
// Like borrow, it first reloads a small local index that has changed, so that a request sees the change at once.
func (s *Shelf) current(ctx context.Context) *pair {
	s.reloadSmallIndex(ctx)
	return s.now.Load()
}

// borrow returns the pair with a model that stays open until done is called.
func (s *Shelf) borrow(ctx context.Context) (p *pair, done func()) {
	s.reloadSmallIndex(ctx)
	s.swapping.RLock()
	defer s.swapping.RUnlock()
	p = s.now.Load()
	p.model.users.Add(1)
	return p, p.model.users.Done
}

// Serving returns the live encoder, and the live index or nil. A reload may free that encoder.
func (s *Shelf) Serving() (*encoder.Encoder, *Index) {
	p := s.now.Load()
	if p.index == nil {
		return p.model.Encoder, nil
	}
	return p.model.Encoder, p.index.Index
}

// Close waits for the requests that use a model, and frees the model. No new requests may come.
func (s *Shelf) Close() error {
	s.retiring.Wait()
	p := s.now.Load()
	err := p.model.close()
	if p.index != nil {
		err = errors.Join(err, p.index.images.Close())
	}
	return err
}
