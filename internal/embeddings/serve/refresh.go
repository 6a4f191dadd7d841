package serve

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"runtime/debug"
	"time"

	"github.com/metrixml/metrix/internal/embeddings/encoder"
	"github.com/metrixml/metrix/internal/embeddings/vectors"
	"github.com/metrixml/metrix/internal/message/usererror"
	"github.com/metrixml/metrix/internal/storage/bucket"
)

// This file replaces a Shelf's live pair when the files at its Origin change. The Origin has the path of the Model and of the Index,
// which is empty for a server that only embeds. Pinned says that the first model is kept for good.
//
// s.now is the live pair, and its field from has the versions that it was read from. The mutex s.loading is held while files are read,
// and guards s.lastAttempt, s.retry and s.smallVersion. s.makeLive makes a model and an index the live pair, and changes nothing if it fails.
// A Maker is the hashes of a model and of its preprocessing, which both an encoder and an index have.

const (
	// smallIndexBytes is the size up to which a local index loads in milliseconds. The next request then loads a changed index itself,
	// and never sees the old one.
	smallIndexBytes = 16 << 20

	pollInterval       = time.Second
	bucketPollInterval = 5 * time.Second  // each request to a store has a price
	versionTimeout     = time.Minute      // timeout for reading the versions from a store
	retryInterval      = 30 * time.Second // time until the same files are read again after a failure
)

// mismatch says that a model and an index do not belong together, which reading them again cannot change.
type mismatch struct{ error }

// pollInterval returns the time between two checks of the origin's versions.
func (o Origin) pollInterval() time.Duration {
	if bucket.Is(o.Index) || (bucket.Is(o.Model) && !o.Pinned) {
		return bucketPollInterval
	}
	return pollInterval
}

// Watch refreshes the pair until ctx ends.
func (s *Shelf) Watch(ctx context.Context) {
	for tick := time.Tick(s.origin.pollInterval()); ; {
		select {
		case <-ctx.Done():
			return
		case <-tick:
		}
		if s.refresh(ctx) {
			debug.FreeOSMemory() // A replaced index may be large, and Go would return its memory to the system only slowly.
		}
	}
}

// currentVersions returns the current versions of the origin's model and index. A version is a string that changes when the file is
// replaced. It is empty for a missing file, and for a pinned model, which the server keeps for good.
func (o Origin) currentVersions(ctx context.Context) (latest versions, err error) {
	ctx, cancel := context.WithTimeout(ctx, versionTimeout)
	defer cancel()
	if !o.Pinned {
		latest.model, err = versionOf(ctx, o.Model)
	}
	if err == nil && o.Index != "" {
		latest.index, err = versionOf(ctx, o.Index)
	}
	return latest, err
}

// refresh loads what has changed at the origin, and reports whether it has read anything. A new index goes live with the model that
// made it, whether that is the live model or the origin's new one. Until they match, the old pair answers and is stale.
//
// s.lastAttempt has the versions that refresh has last tried to load, and s.retry says when to try them again; the zero time means never.
func (s *Shelf) refresh(ctx context.Context) bool {
	before := s.now.Load()
	latest, err := s.origin.currentVersions(ctx) // This may wait for a store, so the lock is taken only afterwards.
	s.loading.Lock()
	defer s.loading.Unlock()
	switch {
	case s.now.Load() != before: // a request has loaded an index, which may be newer than latest
		return false
	case err != nil:
		// The last attempt is forgotten, so that the next successful check loads and ends the stale state.
		s.lastAttempt = versions{}
		s.retry = time.Now()
		s.markStale(ctx, fmt.Errorf("the model and the index cannot be checked for changes: %w", err))
		return false
	case latest == s.lastAttempt && (s.retry.IsZero() || time.Now().Before(s.retry)): // Nothing has changed, and no retry is due.
		return false
	}
	err = s.load(ctx, latest)
	s.lastAttempt = latest
	s.retry = time.Time{}
	if err != nil && !errors.As(err, new(mismatch)) { // Reading the same files again cannot fix a mismatch.
		s.retry = time.Now().Add(retryInterval)
	}
	s.markStale(ctx, err)
	return latest != before.from // load reads nothing if the live pair already has these versions.
}

// load brings the live pair as close to the latest versions as it can. Its error says why it could not reach them. The caller must
// hold s.loading.
func (s *Shelf) load(ctx context.Context, latest versions) (err error) {
	old := s.now.Load()
	if latest == old.from {
		return nil
	}
	indexChanged := latest.index != old.from.index
	modelChanged := latest.model != old.from.model
	var index *vectors.Set // the latest index; nil for a server without one
	switch {
	case indexChanged:
		index, err = vectors.Fetch(ctx, s.origin.Index)
	case old.index != nil:
		index = old.index.Set
	}
	if err != nil {
		return err
	}
	oldMismatch := s.checkMatch(old.model.Encoder, index)
	oldModelMatches := oldMismatch == nil
	// The live model is kept if it has made the index, is unchanged at the origin, and was opened for the index's precision.
	// A pinned model is never opened again, so it is kept whatever the precision, and a mismatch with it is final.
	if oldModelMatches && !modelChanged && (s.origin.Pinned || old.hasPrecisionOf(index)) {
		return s.makeLive(old.model, index, latest)
	}
	if s.origin.Pinned {
		return oldMismatch
	}
	err = s.loadModel(ctx, index, latest)
	// The origin's model cannot go live, but the live model has made the new index. That index goes live, and the error still
	// marks the pair as stale.
	if err != nil && oldModelMatches && indexChanged {
		return cmp.Or(s.makeLive(old.model, index, versions{old.from.model, latest.index}), err)
	}
	return err
}

// hasPrecisionOf reports whether a new index, which may be nil, needs no other precision than the pair's model was opened for.
// A model is opened in the precision of its index, so the pair's own index tells which that is.
func (p *pair) hasPrecisionOf(set *vectors.Set) bool {
	return set == nil || set.Precision == p.index.Precision
}

// loadModel makes the origin's model live together with the index set, if it has made that index.
func (s *Shelf) loadModel(ctx context.Context, set *vectors.Set, latest versions) error {
	// A model that had a version and now has none has lost its files. Its path must not be taken for the name of a pretrained model.
	if latest.model == "" && s.now.Load().from.model != "" {
		return mismatch{fmt.Errorf("the model %s is gone", s.origin.Model)}
	}
	// openModel refuses a model that fails the given check. Unless the model goes live, it must be closed here.
	m, err := s.openModel(ctx, set, func(e *encoder.Encoder) error { return s.checkMatch(e, set) })
	if err != nil {
		return err
	}
	if err := s.makeLive(m, set, latest); err != nil {
		return errors.Join(err, m.close())
	}
	return nil
}

// checkMatch returns a mismatch unless the model e has made the index set. Without an index (set is nil), the clients store the
// embeddings, and new ones must be comparable with those. So then only a model with the live model's Maker matches.
func (s *Shelf) checkMatch(e *encoder.Encoder, set *vectors.Set) error {
	switch {
	case set == nil && e.Maker != s.now.Load().model.Maker:
		return mismatch{fmt.Errorf("%s is now the model %s, whose embeddings cannot be compared with those that clients have stored; "+
			"restart the server to use it", s.origin.Model, e.Name)}
	case set != nil && e.Maker != set.Maker:
		return mismatch{fmt.Errorf("the model %s (%.12s, preprocessing %.12s) has not made the index %s (%.12s, preprocessing %.12s); "+
			"they go live together once they match", s.origin.Model, e.Maker.Network, e.Maker.Preprocessing, s.origin.Index, set.Network, set.Preprocessing)}
	}
	return nil
}

// markStale records why the pair is stale, or with a nil error that it is not, and logs each change.
func (s *Shelf) markStale(ctx context.Context, why error) {
	if ctx.Err() != nil { // The error of a server that is shutting down says nothing about its files.
		return
	}
	if why == nil {
		if s.stale.Swap(nil) != nil {
			slog.Info("no longer stale")
		}
		return
	}
	reason := usererror.Sentence(why)
	previousReason := s.stale.Swap(&reason)
	if previousReason == nil || *previousReason != reason {
		slog.Warn("stale: the previous model and index go on answering", "reason", reason)
	}
}

// reloadSmallIndex runs before a request. It loads a changed index if that is small, local and made by the live model. Everything
// else is left to refresh.
func (s *Shelf) reloadSmallIndex(ctx context.Context) {
	info, err := os.Stat(s.origin.Index)
	if err != nil || info.IsDir() || info.Size() > smallIndexBytes || fileVersion(info) == s.now.Load().from.index {
		return
	}
	if !s.loading.TryLock() { // Another goroutine is loading, and this request does not wait for it.
		return
	}
	defer s.loading.Unlock()
	latest, old := fileVersion(info), s.now.Load() // The pair is read again, since it may have changed before the lock was taken.
	// smallVersion keeps every request from reading again an index that could not go live.
	if latest == s.smallVersion || latest == old.from.index {
		return
	}
	s.smallVersion = latest
	set, err := vectors.Fetch(ctx, s.origin.Index)
	if err == nil && s.checkMatch(old.model.Encoder, set) == nil && old.hasPrecisionOf(set) {
		_ = s.makeLive(old.model, set, versions{old.from.model, latest}) // refresh meets the same error, and reports it
	}
}
