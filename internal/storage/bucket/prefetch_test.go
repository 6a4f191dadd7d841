package bucket

import (
	"bytes"
	"context"
	"io"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
)

// ones is an object of 1 GiB that counts what is read of it.
type ones struct {
	Store
	requests, bytes atomic.Int64
}

func (*ones) Close() error                                 { return nil }
func (*ones) Look(context.Context, string) (Object, error) { return Object{Size: 1 << 30}, nil }

func (s *ones) Read(_ context.Context, _, _ string, _, length int64) (io.ReadCloser, error) {
	s.requests.Add(1)
	s.bytes.Add(length)
	return io.NopCloser(bytes.NewReader(bytes.Repeat([]byte{1}, int(length)))), nil
}

func TestPrefetchingFetchesWhatIsReadOnce(t *testing.T) {
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	store := &ones{}
	r, err := (&Folder{store: store}).NewReader(t.Context(), "pack")
	require.NoError(t, err)
	defer r.Close()
	r.Limit(200)
	valid := func(b []byte) bool { return !bytes.Contains(b, []byte{0}) }
	for _, want := range []int64{400, 200} { // then two are on the disk
		spans := []Span{{200, 100, valid}, {9000, 100, valid}, {0, 100, valid}, {100, 100, valid}, {9000, 100, valid}}
		r.Ahead(spans)
		r.ahead.fetchers.Wait()
		require.EqualValues(t, 2, store.requests.Swap(0))
		for _, s := range spans {
			require.NoError(t, r.Read(make([]byte, 100), s.Offset, valid))
		}
		require.Equal(t, want, store.bytes.Swap(0))
		require.Zero(t, r.ahead.heldBytes)
	}
	require.NoError(t, r.Read(make([]byte, 7), 5000, valid))
	require.EqualValues(t, 7, store.bytes.Swap(0), "unannounced")

	var unread []Span
	for at := int64(blockBytes); at < 2*prefetchBytes; at += blockBytes {
		unread = append(unread, Span{at, blockBytes, valid})
	}
	r.Ahead(unread)
	r.ahead.fetchers.Wait()
	require.EqualValues(t, prefetchBytes, store.bytes.Load())
	for range mostRecentCalls {
		r.Ahead(nil)
	}
	require.Zero(t, r.ahead.heldBytes+int64(len(r.ahead.queue)+len(r.ahead.wanted)))

	r.Limit(CacheBytes)
	store.requests.Store(0)
	for i := range int64(2 * missesBeforeBlocks) {
		require.NoError(t, r.Read(make([]byte, 100), blockBytes-100*missesBeforeBlocks-50+100*i, valid))
	}
	require.EqualValues(t, missesBeforeBlocks+2, store.requests.Load(), "a scan goes on in blocks")
}

// stalled answers no request until it is released.
type stalled struct {
	ones
	release chan struct{}
}

func (s *stalled) Read(ctx context.Context, name, version string, offset, length int64) (io.ReadCloser, error) {
	body, err := s.ones.Read(ctx, name, version, offset, length)
	<-s.release
	return body, err
}

func TestScatteredSpansAreFetchedTogetherAndTheCacheFollowsItsVariable(t *testing.T) {
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	t.Setenv("METRIX_CACHE", "0")
	synctest.Test(t, func(t *testing.T) {
		store := &stalled{release: make(chan struct{})}
		r, err := (&Folder{store: store}).NewReader(t.Context(), "pack")
		require.NoError(t, err)
		defer r.Close()
		var spans []Span
		for i := range int64(512) {
			spans = append(spans, Span{1000 * i, 100, func(b []byte) bool { return b[0] == 1 }})
		}
		r.Ahead(spans)
		synctest.Wait()
		inFlight := store.requests.Load()
		close(store.release)
		r.ahead.fetchers.Wait()
		require.GreaterOrEqual(t, inFlight, int64(128))
		kept, err := r.cacheFile.Stat()
		require.NoError(t, err)
		require.Zero(t, kept.Size())
	})
	t.Setenv("METRIX_CACHE", "20G")
	_, err := (&Folder{store: &ones{}}).NewReader(t.Context(), "pack")
	require.ErrorContains(t, err, "METRIX_CACHE")
}
