package serve

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"image/jpeg"
	"net/http"
	"slices"
	"strconv"
	"sync/atomic"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"github.com/metrixml/metrix/internal/numeric/dtype"
	"github.com/metrixml/metrix/internal/training/evaluate"
)

// Server answers requests over HTTP with one network and, if it has one, the index of its vectors.
type Server struct {
	encoder *Encoder
	shelf   *Shelf // nil: nothing is searched
	token   string // "": none is asked for
	threads int

	inFlight atomic.Int64                 // bytes, see exchange
	decoding *semaphore.Weighted          // pictures that are being decoded
	decoded  *semaphore.Weighted          // and those that wait for the network, too
	embeds   *queue[[]float32, []float32] // pixels to vectors
	searches *queue[search, Found]
}

// search is a vector whose nearest images are wanted, of one class or, if that is empty, of all.
type search struct {
	vector []float32
	top    int
	class  string
}

// NewServer returns a server, which answers once Compute runs.
func NewServer(e *Encoder, shelf *Shelf, token string, threads int) *Server {
	s := &Server{
		encoder: e, shelf: shelf, token: token, threads: threads, decoding: semaphore.NewWeighted(int64(threads)),
		embeds: newQueue[[]float32, []float32](evaluate.BlockRows), searches: newQueue[search, Found](evaluate.BlockRows),
	}
	s.decoded = semaphore.NewWeighted(int64(2 * s.batches()))
	return s
}

// batches is how many pictures keep all devices and threads busy.
func (s *Server) batches() int { return len(s.encoder.Embedders)*evaluate.BlockRows + s.threads }

// Compute answers what requests wait for, and loads new indexes, until ctx ends.
func (s *Server) Compute(ctx context.Context) {
	var g errgroup.Group
	for _, e := range s.encoder.Embedders {
		g.Go(func() error {
			s.embeds.run(ctx, func(pixels [][]float32) ([][]float32, error) {
				x := make([]float32, len(pixels)*s.encoder.Dim)
				err := e.EmbedEach(ctx, x, len(pixels), func(_ context.Context, dst []float32, i int) error {
					copy(dst, pixels[i])
					return nil
				})
				return slices.Collect(slices.Chunk(x, s.encoder.Dim)), err
			})
			return nil
		})
	}
	g.Go(func() error {
		s.searches.run(ctx, func(all []search) ([]Found, error) { return s.find(ctx, all) })
		return nil
	})
	if s.shelf != nil {
		s.shelf.watch(ctx)
	}
	_ = g.Wait() // they return none
}

// find answers searches. Those of one class are one search, and so are those in all images.
func (s *Server) find(ctx context.Context, all []search) ([]Found, error) {
	index, answers := s.shelf.current(), make([]Found, len(all))
	byClass := map[string][]int{}
	for i, q := range all {
		byClass[q.class] = append(byClass[q.class], i)
	}
	for class, together := range byClass {
		var x []float32
		top := 0
		for _, i := range together {
			x, top = append(x, all[i].vector...), max(top, all[i].top)
		}
		found, err := index.searchIn(ctx, class, x, top, s.threads)
		if err != nil {
			return nil, err
		}
		for k, i := range together {
			answers[i] = found[k]
			answers[i].Hits = found[k].Hits[:min(all[i].top, len(found[k].Hits))]
		}
	}
	return answers, nil
}

// Handler has the addresses that the server answers.
func (s *Server) Handler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("POST /v1/embeddings", answering(s.embeddings))
	mux.HandleFunc("GET /v1/models", answering(func(*http.Request) (any, error) {
		return map[string]any{"object": "list", "data": []any{map[string]any{"id": s.encoder.Name, "object": "model", "owned_by": "metrix"}}}, nil
	}))
	if s.shelf != nil {
		mux.HandleFunc("POST /v1/search", answering(s.search))
		mux.HandleFunc("GET /v1/search", answering(s.searchStored))
		mux.HandleFunc("GET /images/{number}", s.image)
		mux.HandleFunc("GET /{$}", s.page)
	}
	return s.limit(s.guard(mux))
}

// answering writes what answer returns as JSON.
func answering(answer func(r *http.Request) (any, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		v, err := answer(r)
		var body bytes.Buffer
		if err == nil {
			err = json.NewEncoder(&body).Encode(v)
		}
		if err != nil {
			fail(w, err)
			return
		}
		send(w, "application/json", body.Bytes())
	}
}

// refuse answers with an error in the shape that clients of such servers read.
func refuse(w http.ResponseWriter, status int, err error) {
	kind := "invalid_request_error"
	if status >= http.StatusInternalServerError {
		kind = "server_error"
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(map[string]any{"error": map[string]any{"message": err.Error(), "type": kind}})
}

// embed calls use with the vector of each picture. It may be called by several goroutines.
func (s *Server) embed(ctx context.Context, pictures inputs, use func(ctx context.Context, i int, x []float32) error) error {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(s.batches()) // so that the pictures of other requests get their turn
	for i, picture := range pictures {
		g.Go(func() error {
			x, err := s.vector(ctx, picture, pictureName(i, len(pictures)))
			if err != nil {
				return err
			}
			return use(ctx, i, x)
		})
	}
	return g.Wait()
}

// pictureName says which picture of a request is meant.
func pictureName(i, all int) string {
	if all == 1 {
		return "the image"
	}
	return fmt.Sprintf("image %d of %d", i+1, all)
}

// vector embeds a picture. Decoded pictures are much larger than their files, so only some are in memory at a time.
func (s *Server) vector(ctx context.Context, picture []byte, name string) ([]float32, error) {
	if err := s.decoded.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	defer s.decoded.Release(1)
	if err := s.decoding.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	pixels := make([]float32, s.encoder.Embedders[0].Network.Input.Size())
	err := func() error {
		defer s.decoding.Release(1)
		return s.encoder.Prepare(pixels, picture)
	}()
	if err != nil {
		return nil, badRequest{fmt.Errorf("%s cannot be used: %w", name, err)}
	}
	return s.embeds.ask(ctx, pixels)
}

// embedding is one vector in the shape of OpenAI's answers.
type embedding struct {
	Object    string `json:"object"`
	Index     int    `json:"index"`
	Embedding any    `json:"embedding"` // numbers, or their bytes (float32, little endian) in base64
}

func (s *Server) embeddings(r *http.Request) (any, error) {
	q, err := s.readQuestion(r)
	if err != nil {
		return nil, err
	}
	data := make([]embedding, len(q.Input))
	err = s.embed(r.Context(), q.Input, func(_ context.Context, i int, x []float32) error {
		data[i] = embedding{"embedding", i, x}
		if q.Format == "base64" {
			data[i].Embedding = dtype.Bytes(x) // JSON has bytes in base64
		}
		return nil
	})
	usage := map[string]int{"prompt_tokens": 0, "total_tokens": 0} // clients expect it
	return map[string]any{"object": "list", "data": data, "model": s.encoder.Name, "usage": usage}, err
}

func (s *Server) search(r *http.Request) (any, error) {
	q, err := s.readQuestion(r)
	if err != nil {
		return nil, err
	}
	results := make([]Found, len(q.Input))
	err = s.embed(r.Context(), q.Input, func(ctx context.Context, i int, x []float32) (err error) {
		results[i], err = s.searches.ask(ctx, search{x, q.Top, q.Class})
		results[i].Prediction.Decide(cmp.Or(q.Threshold, s.encoder.Threshold))
		return err
	})
	return map[string]any{"results": results, "model": s.encoder.Name}, err
}

// searchStored finds the images that are similar to one of the index, which is given by its path.
func (s *Server) searchStored(r *http.Request) (any, error) {
	q, path := question{}, r.URL.Query().Get("path")
	for _, name := range []string{"top", "class"} {
		if value := r.URL.Query().Get(name); value != "" {
			if err := q.set(name, value); err != nil {
				return nil, badRequest{err}
			}
		}
	}
	if err := q.check(s.encoder.Dim); err != nil {
		return nil, badRequest{err}
	}
	index := s.shelf.current()
	i := slices.Index(index.Paths, path)
	if i < 0 {
		return nil, badRequest{fmt.Errorf("there is no image %q; POST searches for an image of your own", path)}
	}
	found, err := s.searches.ask(r.Context(), search{index.X[i*index.Dim : (i+1)*index.Dim], q.Top, q.Class})
	return map[string]any{"results": []Found{{Picture: path, Hits: found.Hits}}, "model": s.encoder.Name}, err
}

// image answers with a copy of an image of the index: a small one, or with large=1 one that fills a screen. Numbers can
// change when images are added; a path that is given, too, finds the image all the same.
func (s *Server) image(w http.ResponseWriter, r *http.Request) {
	index := s.shelf.current()
	i, err := strconv.Atoi(r.PathValue("number"))
	if path := r.URL.Query().Get("path"); path != "" && (err != nil || i < 0 || i >= index.Len() || index.Paths[i] != path) {
		i = slices.Index(index.Paths, path)
	}
	if err != nil || i < 0 || i >= index.Len() {
		refuse(w, http.StatusNotFound, fmt.Errorf("the images have the numbers 0 to %d", index.Len()-1))
		return
	}
	side := 2 * pictureSide
	if r.URL.Query().Has("large") {
		side = screenSide
	}
	small, err := s.thumbnail(r.Context(), index.pictures, i, side)
	if err != nil {
		refuse(w, http.StatusNotFound, fmt.Errorf("image %d cannot be read any more: %w", i, err))
		return
	}
	send(w, "image/jpeg", small)
}

// thumbnail returns image i as a JPEG file when it is its turn.
func (s *Server) thumbnail(ctx context.Context, pictures *Pictures, i, side int) ([]byte, error) {
	if err := s.decoding.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	defer s.decoding.Release(1)
	img, err := pictures.Image(i)
	if err != nil {
		return nil, err
	}
	var b bytes.Buffer
	err = jpeg.Encode(&b, shrink(img, side), &jpeg.Options{Quality: 85})
	return b.Bytes(), err
}
