package serve

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"regexp"

	"github.com/metrixml/metrix/internal/embeddings/encoder"
	"github.com/metrixml/metrix/internal/numeric/dtype"
	"github.com/metrixml/metrix/internal/results/scoring"
)

// This file has the handlers of the HTTP API. Each takes the parsed request, a question, and returns what is sent as JSON.
// With an error, that value is not sent. The errors badRequest and notFound choose the status.
//
// A handler takes one pair p, the model with its index, from the shelf, and uses it throughout. shelf.borrow keeps the model open until
// done is called. shelf.current is for handlers that embed nothing. s.instruments are the server's metrics.

// embedding is one vector in the shape of OpenAI's answers.
type embedding struct {
	Object    string `json:"object"`
	Index     int    `json:"index"`
	Embedding any    `json:"embedding"` // numbers, or their bytes (float32, little endian) in base64
}

// embeddings answers POST /v1/embeddings with the vector of each image. Like the searches, it counts itself in s.queries while it
// runs, so that thumbnails wait for it. begin returns the function that ends this.
func (s *Server) embeddings(r *http.Request, q *question) (any, error) {
	defer s.queries.begin()()
	p, done := s.shelf.borrow(r.Context())
	defer done()
	if err := p.check(q); err != nil {
		return nil, err
	}
	data := make([]embedding, len(q.input))
	// embed calls the function with the vector of each image, by its index in the request.
	err := p.model.embed(r.Context(), q.input, func(ctx context.Context, i int, x []float32) error {
		s.instruments.images.Add(ctx, 1)
		data[i] = embedding{"embedding", i, x}
		if q.format == "base64" {
			data[i].Embedding = dtype.Bytes(x) // JSON has bytes in base64
		}
		return nil
	})
	usage := map[string]int{"prompt_tokens": 0, "total_tokens": 0} // OpenAI's clients expect this field.
	return map[string]any{"object": "list", "data": data, "model": p.model.Name, "usage": usage}, err
}

// search answers POST /v1/search with the nearest images and the predicted class of each uploaded image.
func (s *Server) search(r *http.Request, q *question) (any, error) {
	defer s.queries.begin()()
	p, done := s.shelf.borrow(r.Context())
	defer done()
	searchPlan, err := p.plan(q)
	if err != nil {
		return nil, err
	}
	results := make([]Found, len(q.input))
	err = p.model.embed(r.Context(), q.input, func(ctx context.Context, i int, vector []float32) (err error) {
		s.instruments.images.Add(ctx, 1)
		// ask waits in the queue of searches, which share one pass over the index.
		results[i], err = s.searches.ask(ctx, search{p.index.Index, vector, searchPlan})
		// A prediction becomes "unknown" below the threshold. The request's threshold overrides the model's.
		results[i].Prediction.Decide(cmp.Or(q.threshold, p.model.Threshold))
		s.instruments.predicted(ctx, results[i].Prediction)
		return err
	})
	return map[string]any{"results": results, "model": p.model.Name}, err
}

// searchStored finds the images that are similar to an image of the index, which is given by its path and its box. It searches with
// the stored vector, and so needs no model.
func (s *Server) searchStored(r *http.Request, q *question) (any, error) {
	defer s.queries.begin()()
	p := s.shelf.current(r.Context())
	searchPlan, err := p.plan(q)
	if err != nil {
		return nil, err
	}
	searchPlan.predicts = false // The image would find itself, and so predict its own class.
	index := p.index.Index
	row, err := index.rowOf(q.path, q.box)
	if err != nil {
		return nil, badRequest{err}
	}
	found, err := s.searches.ask(r.Context(), search{index, index.X[row*index.Dim:][:index.Dim], searchPlan})
	found.Picture = q.path // Picture names the query in the answer.
	return map[string]any{"results": []Found{found}, "model": p.model.Name}, err
}

// plan returns the plan of the search that q asks for, or an error if the model and the index cannot answer it.
func (p *pair) plan(q *question) (*plan, error) {
	if err := p.check(q); err != nil {
		return nil, err
	}
	wanted, err := p.index.plan(q.Query)
	// Also refused are a threshold that can have no effect, and an unknown parameter that is named like a column, and so meant as a
	// filter.
	err = cmp.Or(err, p.index.CheckThreshold(q.threshold), q.refuseColumns(p.index.ColumnNames()))
	if err != nil {
		return nil, badRequest{err}
	}
	return wanted, nil
}

// modelID matches the hash at the end of an Encoder's Name, with its colon. OpenAI's clients must name some model, so a name without
// such a hash stands for the model that is served.
var modelID = regexp.MustCompile(`:[0-9a-f]{12}$`)

// answersTo reports whether id, a match of modelID, names the served model. Besides the hash in its own name, it answers to ExactID,
// which clients compute from the weights and the preprocessing. With an index, it also answers to the hash of its weights alone:
// earlier releases named it so, even if the index made it crop images instead of squeezing them, or the reverse.
func (p *pair) answersTo(id string) bool {
	m := p.model
	if id == modelID.FindString(m.Name) || id == encoder.ExactID(m.Maker) {
		return true
	}
	return p.index != nil && id == encoder.WeightsID(m.Maker) // the name that earlier releases gave
}

// check refuses a question that is meant for another model, by its name or by its dimensions.
func (p *pair) check(q *question) error {
	m := p.model
	asked := modelID.FindString(q.model)
	switch {
	case asked != "" && !p.answersTo(asked):
		return m.otherModelError(q.model)
	case q.dimensions != 0 && q.dimensions != m.Dim:
		return badRequest{fmt.Errorf("dimensions is %d, and the embeddings of this model have %d values: leave it out", q.dimensions, m.Dim)}
	}
	return nil
}

// otherModelError returns the error for a request that names another model.
func (m *model) otherModelError(name string) error {
	return notFound{fmt.Errorf("this server has the model %s, not %.200q", m.Name, name)}
}

// modelCard describes the served model and index. Its first four fields are those of OpenAI's API.
type modelCard struct {
	ID      string `json:"id"`
	Object  string `json:"object"`
	Created int64  `json:"created"` // Unix time at which the model was loaded
	OwnedBy string `json:"owned_by"`

	Dimensions      int                      `json:"dimensions"`
	Threshold       *float64                 `json:"threshold"` // similarity below which a prediction is "unknown"
	ThresholdSource *scoring.ThresholdSource `json:"threshold_source"`
	Index           *indexCard               `json:"index,omitempty"`
	Stale           bool                     `json:"stale"` // the files hold another model or index than is served
	StaleReason     *string                  `json:"stale_reason,omitempty"`
}

// indexCard describes the served index.
type indexCard struct {
	Images  int      `json:"images"`
	Columns []string `json:"columns"`
}

// card returns the description of a pair.
func (s *Server) card(p *pair) modelCard {
	m, reason := p.model, s.shelf.stale.Load()
	card := modelCard{
		ID: m.Name, Object: "model", Created: m.loaded.Unix(), OwnedBy: "metrix",
		Dimensions: m.Dim, Threshold: m.Threshold, ThresholdSource: m.ThresholdSource, Stale: reason != nil, StaleReason: reason,
	}
	if p.index != nil {
		// The append makes an index without columns give [] in JSON, and not null.
		card.Index = &indexCard{p.index.Len(), append([]string{}, p.index.ColumnNames()...)}
	}
	return card
}

// models lists the models of the server, as OpenAI's API does. There is only one.
func (s *Server) models(r *http.Request, _ *question) (any, error) {
	return map[string]any{"object": "list", "data": []modelCard{s.card(s.shelf.current(r.Context()))}}, nil
}

// oneModel describes the model that the request's path names, if that is the served one.
func (s *Server) oneModel(r *http.Request, _ *question) (any, error) {
	p := s.shelf.current(r.Context())
	if id := r.PathValue("id"); !p.answersTo(modelID.FindString(id)) {
		return nil, p.model.otherModelError(id)
	}
	return s.card(p), nil
}
