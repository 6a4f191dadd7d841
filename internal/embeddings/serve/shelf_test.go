package serve

import (
	"bytes"
	"context"
	"encoding/json"
	"image"
	"image/png"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"sync"
	"testing"
	"weak"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/embeddings/encoder"
	"github.com/metrixml/metrix/internal/embeddings/vectors"
	"github.com/metrixml/metrix/internal/models/trained"
	"github.com/metrixml/metrix/internal/models/weights"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/storage/bucket/buckettest"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/recipe"
)

// shop is a folder with a run and an index of one image, which tests replace under a server.
type shop struct {
	*testing.T
	dir    string
	file   []byte
	step   int64
	server *Server
	shelf  *Shelf

	precision string // that the next index records
}

func newShop(t *testing.T) *shop {
	img := image.NewGray(image.Rect(0, 0, 16, 16))
	for i := range img.Pix {
		img.Pix[i] = uint8(7 * i)
	}
	var file bytes.Buffer
	require.NoError(t, png.Encode(&file, img))
	s := &shop{T: t, dir: t.TempDir(), file: file.Bytes()}
	s.index(s.train(), "first")
	return s
}

func openEncoder(ctx context.Context, name string) (*encoder.Encoder, error) {
	n, err := trained.Open(ctx, name, nil)
	if err != nil {
		return nil, err
	}
	return encoder.New(n, "gorgonia", 1)
}

// train gives the run a new best checkpoint, and returns that.
func (s *shop) train() *encoder.Encoder {
	r, err := recipe.Parse("test", []byte("name: shop\ndata: {size: 16, resize: 16}\nmodel: {arch: conv4, dim: 8, width: 8}\n"), nil)
	require.NoError(s, err)
	n, err := r.NewNetwork()
	require.NoError(s, err)
	s.step++
	params := make([]float32, n.NumParams())
	n.Init(params, nil, uint64(s.step))
	m := checkpoint.Manifest{Run: "shop", RecipeHash: r.Hash(), Recipe: string(r.Canonical()), Step: s.step, Seed: 1}
	run := filepath.Join(s.dir, "run")
	_, err = checkpoint.Save(rundir.Best(run), m, map[string][]checkpoint.Tensor{"model": weights.Tensors(n, params, nil)}, 1)
	require.NoError(s, err)
	e, err := openEncoder(s.Context(), run)
	require.NoError(s, err)
	s.Cleanup(func() { require.NoError(s, e.Close()) })
	return e
}

// index replaces the index by one in which the image has a label.
func (s *shop) index(e *encoder.Encoder, label string) {
	x := make([]float32, e.Dim)
	require.NoError(s, e.Embed(s.Context(), x, 1, func(_ context.Context, pixels []float32, _ int) error { return e.Prepare(pixels, s.file) }))
	table := vectors.Table{Maker: e.Maker, Paths: []string{"a.png"}, Labels: []string{label}, Splits: []string{""}, Contents: []vectors.Key{{1}}}
	table.Precision = s.precision
	p, err := vectors.Begin(filepath.Join(s.dir, "index.npy"), e.Maker, e.Dim, "f32")
	require.NoError(s, err)
	require.NoError(s, p.Add(table.Contents, x))
	_, err = p.Finish(table)
	require.NoError(s, err)
}

// serve starts a server of the folder at an address.
func (s *shop) serve(address string, change func(*Origin)) {
	origin := Origin{Model: address + "/run", Index: address + "/index.npy"}
	origin.Open = func(ctx context.Context, _ *vectors.Table) (*encoder.Encoder, error) {
		return openEncoder(ctx, origin.Model)
	}
	if change != nil {
		change(&origin)
	}
	var err error
	s.shelf, err = OpenShelf(s.Context(), origin, 1)
	require.NoError(s, err)
	s.server, err = NewServer(Config{Public: true, Threads: 1, Log: slog.New(slog.DiscardHandler)})
	require.NoError(s, err)
	var computing sync.WaitGroup
	computing.Go(func() { s.server.Compute(s.Context(), s.shelf) })
	s.Cleanup(func() {
		computing.Wait()
		require.NoError(s, s.shelf.Close())
	})
}

// call answers a request with the image, and reads the JSON of the response.
func (s *shop) call(method, path string, into any) (status int) {
	w := httptest.NewRecorder()
	s.server.Handler().ServeHTTP(w, httptest.NewRequest(method, "http://localhost"+path, bytes.NewReader(s.file)))
	assert.NoError(s, json.Unmarshal(w.Body.Bytes(), into))
	return w.Code
}

// search returns the model that answers and its hit. The image must find itself, which it does only if that model has made the index.
func (s *shop) search() (model, label string) {
	var answer struct {
		Model   string
		Results []Found
	}
	if !assert.Equal(s, http.StatusOK, s.call("POST", "/v1/search", &answer)) {
		return "", ""
	}
	hit := answer.Results[0].Hits[0]
	assert.InDelta(s, 1, hit.Similarity, 1e-5)
	return answer.Model, hit.Label
}

// refreshed returns what the server says of itself once it has looked at its files.
func (s *shop) refreshed() modelCard {
	s.shelf.refresh(s.Context())
	s.shelf.refresh(s.Context()) // the first gives way if a request has just loaded the index
	var list struct{ Data []modelCard }
	require.Equal(s, http.StatusOK, s.call("GET", "/v1/models", &list))
	return list.Data[0]
}

func TestANewModelGoesLiveWithItsIndex(t *testing.T) {
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	for _, place := range []string{"disk", "bucket"} {
		t.Run(place, func(t *testing.T) {
			s := newShop(t)
			s.serve(map[string]string{"disk": s.dir, "bucket": buckettest.File(t, s.dir)}[place], nil)
			asking, stop := context.WithCancel(t.Context())
			var clients sync.WaitGroup
			defer clients.Wait()
			defer stop()
			clients.Go(func() {
				for asking.Err() == nil && !t.Failed() {
					s.search()
				}
			})
			first := s.refreshed()
			require.False(t, first.Stale)

			second := s.train()
			card := s.refreshed()
			require.Equal(t, first.ID, card.ID)
			require.True(t, card.Stale)
			require.Contains(t, *card.StaleReason, "has not made the index")

			s.index(second, "second")
			card = s.refreshed()
			require.Equal(t, second.Name, card.ID)
			require.False(t, card.Stale)
			_, label := s.search()
			require.Equal(t, "second", label)

			third := s.train()
			s.index(second, "updated")
			require.True(t, s.refreshed().Stale)
			model, label := s.search()
			require.Equal(t, []string{second.Name, "updated"}, []string{model, label}, "an update by the old model is searched meanwhile")
			s.index(third, "third")
			require.Equal(t, third.Name, s.refreshed().ID)

			var calibration scoring.Calibration
			calibration.Errors.Threshold = 0.25
			require.NoError(t, third.Network.StoreThreshold(t.Context(), calibration))
			require.Equal(t, new(0.25), s.refreshed().Threshold)
		})
	}
}

func TestWhatCannotBeLoadedLeavesTheOldPairAnswering(t *testing.T) {
	s := newShop(t)
	s.serve(s.dir, nil)
	staleFor := func(reason string) {
		t.Helper()
		card := s.refreshed()
		require.True(t, card.Stale)
		require.Contains(t, *card.StaleReason, reason)
		_, label := s.search()
		require.Equal(t, "first", label)
	}
	other := newShop(t)
	second := other.train()
	s.index(second, "second")
	staleFor("has not made the index")
	require.NoError(t, os.RemoveAll(filepath.Join(s.dir, "run")))
	staleFor("is gone")
	require.NoError(t, os.WriteFile(filepath.Join(s.dir, "index.npy"), []byte("half a file"), 0o644))
	staleFor("index.npy")

	s.index(second, "second")
	require.NoError(t, os.Symlink(filepath.Join(other.dir, "run"), filepath.Join(s.dir, "run")))
	require.Equal(t, second.Name, s.refreshed().ID)
}

func TestAModelStaysWithoutAnIndexAndWhenPinned(t *testing.T) {
	s := newShop(t)
	s.serve(s.dir, func(o *Origin) { o.Index = "" })
	first := s.refreshed().ID
	s.train()
	card := s.refreshed()
	require.Equal(t, first, card.ID)
	require.Contains(t, *card.StaleReason, "restart the server")

	s = newShop(t)
	s.serve(s.dir, func(o *Origin) { o.Pinned = true })
	s.index(s.train(), "second")
	require.Equal(t, first, s.refreshed().ID)
}

func TestTheModelFollowsThePrecisionOfANewIndex(t *testing.T) {
	s := newShop(t)
	var openedFor []string
	s.serve(s.dir, func(o *Origin) {
		open := o.Open
		o.Open = func(ctx context.Context, index *vectors.Table) (*encoder.Encoder, error) {
			openedFor = append(openedFor, index.Precision)
			return open(ctx, index)
		}
	})
	e, err := openEncoder(t.Context(), filepath.Join(s.dir, "run"))
	require.NoError(t, err)
	defer e.Close()
	s.precision = "bf16"
	for _, label := range []string{"rebuilt", "updated again"} {
		s.index(e, label)
		s.search() // A request may load a small index by itself.
		s.refreshed()
		_, found := s.search()
		require.Equal(t, label, found)
	}
	require.Equal(t, []string{"", "bf16"}, openedFor)
}

func TestARequestForAnotherModelIsRefused(t *testing.T) {
	s := newShop(t)
	s.serve(s.dir, nil)
	id := s.refreshed().ID
	for path, want := range map[string]int{"any": http.StatusOK, id: http.StatusOK, "shop:0123456789ab": http.StatusNotFound} {
		require.Equal(t, want, s.call("POST", "/v1/embeddings?model="+path, new(any)), path)
	}
	var card modelCard
	require.Equal(t, http.StatusOK, s.call("GET", "/v1/models/"+id, &card))
	require.Equal(t, id, card.ID)
	require.Positive(t, card.Created)
	require.Equal(t, http.StatusNotFound, s.call("GET", "/v1/models/other", new(any)))
}

func TestASmallIndexIsLoadedByTheNextRequestAndTheOldOneFreed(t *testing.T) {
	s := newShop(t)
	e := s.train()
	s.index(e, "first")
	shelf, err := OpenShelf(t.Context(), Origin{Index: filepath.Join(s.dir, "index.npy"), Pinned: true,
		Open: func(ctx context.Context, _ *vectors.Table) (*encoder.Encoder, error) { return openEncoder(ctx, e.Path) }}, 1)
	require.NoError(t, err)
	old := weak.Make(shelf.current(t.Context()).index.Set)
	s.index(e, "second")
	require.Equal(t, []string{"second"}, shelf.current(t.Context()).index.names)
	runtime.GC()
	require.Nil(t, old.Value())

	const rows, dim = 256, smallIndexBytes / 4 / 256
	table := vectors.Table{Maker: e.Maker, Paths: slices.Repeat([]string{"a.png"}, rows), Labels: make([]string, rows), Splits: make([]string, rows), Contents: slices.Repeat([]vectors.Key{{1}}, rows)}
	p, err := vectors.Begin(shelf.origin.Index, table.Maker, dim, "f32")
	require.NoError(t, err)
	require.NoError(t, p.Add(table.Contents[:1], make([]float32, dim)))
	_, err = p.Finish(table)
	require.NoError(t, err)
	require.Equal(t, e.Dim, shelf.current(t.Context()).index.Dim, "no request waits for a large one")
	require.True(t, shelf.refresh(t.Context()))
	require.Equal(t, dim, shelf.current(t.Context()).index.Dim)
	require.NoError(t, shelf.Close())
}
