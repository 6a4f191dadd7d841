package serve

import (
	"context"
	"log/slog"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/embeddings/encoder"
	"github.com/metrixml/metrix/internal/embeddings/vectors"
	"github.com/metrixml/metrix/internal/message/usererror"
)

func TestAServerWaitsUntilModelAndIndexMatch(t *testing.T) {
	s := newShop(t)
	next := s.train()
	origin := Origin{Model: s.dir + "/run", Index: s.dir + "/index.npy", Pinned: true}
	origin.Open = func(ctx context.Context, _ *vectors.Table) (*encoder.Encoder, error) {
		return openEncoder(ctx, origin.Model)
	}
	var err error
	s.server, err = NewServer(Config{Public: true, Threads: 1, Log: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	_, err = s.server.AwaitShelf(t.Context(), origin)
	require.True(t, usererror.Is(err), "Python raises the error")

	origin.Pinned = false
	var client sync.WaitGroup
	t.Cleanup(client.Wait)
	client.Go(func() {
		select {
		case <-s.server.mismatched:
		case <-t.Context().Done():
			return
		}
		for path, want := range map[string]int{livenessPath: 200, readinessPath: 503, "/v1/models": 503} {
			assert.Equal(t, want, respond(s.server, "GET", "http://localhost"+path).Code, path)
		}
		s.index(next, "second")
	})
	shelf, err := s.server.AwaitShelf(t.Context(), origin)
	require.NoError(t, err)
	defer shelf.Close()
	served, _ := shelf.Serving()
	require.Equal(t, next.Name, served.Name)
}
