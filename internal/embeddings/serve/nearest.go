package serve

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/embeddings/vectors"
	"github.com/metrixml/metrix/internal/eval/evaluate"
	"github.com/metrixml/metrix/internal/message/usererror"
	"github.com/metrixml/metrix/retrieval"
)

// DefaultTop is how many images are found unless another number is asked for.
const DefaultTop = 10

// Hit is an image that was found.
type Hit struct {
	Path       string            `json:"path"` // relative to the root of the index
	Box        Box               `json:"box,omitzero"`
	Label      string            `json:"label"`
	Split      string            `json:"split,omitempty"`
	Similarity float32           `json:"similarity"`        // cosine
	Image      int               `json:"image"`             // row in the index
	Columns    map[string]string `json:"columns,omitempty"` // the other columns of the table that was indexed
}

// Found is the result of the search for one query image.
type Found struct {
	Picture string `json:"picture,omitempty"`
	Hits    []Hit  `json:"hits"`
	// Prediction is set if the query is an uploaded or local image, and the searched rows have labels.
	Prediction *Prediction `json:"prediction,omitempty"`
}

// Index is a file of vectors that is ready for searches. A query filters and groups the rows by columns. A column gives each distinct
// value a number, its code (column.go). That takes time, so the maps hold functions that prepare a column when it is first used.
type Index struct {
	*vectors.Set
	labels      *column                          // the class of each row; "" for none
	names       []string                         // sorted names of the classes
	columns     map[string]func() *column        // all columns that a query can name
	longestName int                              // length of the longest key of columns, in bytes
	fields      func() map[string]func() *column // returns the fields of the JSON objects in columns, named COLUMN.FIELD
	classifier  *evaluate.Classifier             // predicts a query's class from its neighbours
}

// NewIndex prepares vectors for searches. rule is the value of eval.prediction, by which classes are predicted.
func NewIndex(set *vectors.Set, rule string) *Index {
	x := &Index{Set: set, labels: newColumn(set.Labels)}
	x.names = slices.DeleteFunc(slices.Sorted(maps.Keys(x.labels.codeOf)), func(name string) bool { return name == "" })
	x.classifier = evaluate.NewClassifier(retrieval.Rows{X: set.X, Dim: set.Dim, Labels: x.labels.codes}, rule)

	labels := func() *column { return x.labels }
	lazily := func(values []string) func() *column {
		return sync.OnceValue(func() *column { return newColumn(values) })
	}
	x.columns = map[string]func() *column{"class": labels, "label": labels, "split": lazily(set.Splits)}
	x.columns["path"] = sync.OnceValue(func() *column { return newPathColumn(set.Paths) })
	for name, values := range set.Columns {
		x.columns[name] = lazily(values)
	}
	x.fields = sync.OnceValue(func() map[string]func() *column { return fieldsOf(&set.Table) })
	for name := range x.columns {
		x.longestName = max(x.longestName, len(name))
	}
	return x
}

// SimilarLabels names the classes that may be typing errors. It is empty if there are none.
func (x *Index) SimilarLabels() string { return dataset.SimilarLabels(x.names) }

// Search returns the top nearest images of each query vector. Each result also has a prediction, which does not depend on top,
// and to which no threshold has been applied yet.
func (x *Index) Search(ctx context.Context, vectors []float32, top, threads int) ([]Found, error) {
	return x.Find(ctx, vectors, Query{Top: top}, threads)
}

// Find is Search with filters and groups. A prediction counts only the rows that the filters leave, and does not depend on the groups.
func (x *Index) Find(ctx context.Context, vectors []float32, q Query, threads int) ([]Found, error) {
	p, err := x.plan(q)
	if err != nil {
		return nil, usererror.Mark(err)
	}
	var all []search
	for vector := range slices.Chunk(vectors, x.Dim) {
		all = append(all, search{x, vector, p})
	}
	return x.answer(ctx, all, threads)
}

// CheckThreshold refuses a user's threshold if it can have no effect. threshold may be nil.
func (x *Index) CheckThreshold(threshold *float64) error {
	if threshold != nil && len(x.names) == 0 {
		return usererror.Mark(errors.New("the threshold applies to the predicted class, and this index has no labels; leave it out"))
	}
	return nil
}

// hits converts neighbours to hits. The result is never nil, so that JSON has a list.
func (x *Index) hits(near []retrieval.Neighbor) []Hit {
	hits := make([]Hit, len(near))
	for k, n := range near {
		hits[k] = x.hit(int(n.Index))
		hits[k].Similarity = n.Score
	}
	return hits
}

// hit describes a row, without a similarity.
func (x *Index) hit(row int) Hit {
	r := x.Row(row)
	return Hit{Path: r.Path, Box: Box(r.Box), Label: r.Label, Split: r.Split, Image: row, Columns: r.Columns}
}
