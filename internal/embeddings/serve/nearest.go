package serve

import (
	"context"
	"maps"
	"slices"

	"github.com/metrixml/metrix/internal/embeddings/vectors"
	"github.com/metrixml/metrix/internal/training/evaluate"
	"github.com/metrixml/metrix/retrieval"
)

// DefaultTop is how many images are found unless another number is asked for.
const DefaultTop = 10

// Hit is an image that was found.
type Hit struct {
	Path       string  `json:"path"` // relative to the root of the index
	Label      string  `json:"label"`
	Split      string  `json:"split,omitempty"`
	Similarity float32 `json:"similarity"` // cosine
	Image      int     `json:"image"`      // number in the index
}

// Found is what was found for one picture.
type Found struct {
	Picture string `json:"picture,omitempty"`
	Hits    []Hit  `json:"hits"`
	// Prediction is there if an image of the user's was searched for among all classes, and the index has labels.
	Prediction *Prediction `json:"prediction,omitempty"`
}

// Index is a file of vectors that is ready for searches.
type Index struct {
	*vectors.Set
	gallery    retrieval.Rows
	classes    map[string][]int32 // rows by label
	names      []string           // of the classes, sorted
	labelled   []int32            // the rows that have a label; nil if all do
	classifier *evaluate.Classifier
}

// NewIndex prepares vectors for searches whose classes are predicted by a rule of eval.prediction.
func NewIndex(set *vectors.Set, rule string) *Index {
	x := &Index{Set: set, classes: map[string][]int32{}}
	for i, label := range set.Labels {
		x.classes[label] = append(x.classes[label], int32(i))
	}
	x.names = slices.DeleteFunc(slices.Sorted(maps.Keys(x.classes)), func(name string) bool { return name == "" })
	x.gallery = retrieval.Rows{X: set.X, Dim: set.Dim, Labels: slices.Repeat([]int32{-1}, len(set.Labels))}
	for class, name := range x.names {
		for _, row := range x.classes[name] {
			x.gallery.Labels[row] = int32(class)
		}
	}
	for i := 0; len(x.classes[""]) > 0 && i < len(set.Labels); i++ {
		if set.Labels[i] != "" {
			x.labelled = append(x.labelled, int32(i))
		}
	}
	x.classifier = evaluate.NewClassifier(x.gallery, rule)
	return x
}

// Search returns the top images for each of some vectors, and its prediction without a threshold, which does not depend on top.
func (x *Index) Search(ctx context.Context, vectors []float32, top, threads int) ([]Found, error) {
	queries, opt := retrieval.Rows{X: vectors, Dim: x.Dim}, retrieval.Options{Threads: threads}
	needed := x.classifier.Candidates()
	depth := needed
	if len(x.names) == 0 {
		depth = 0
	} else if x.labelled != nil { // so that few queries need a second search
		needed = min(needed, len(x.labelled))
		depth *= 4
	}
	near, err := retrieval.Search(ctx, queries, x.gallery, 0, queries.Len(), max(top, depth), opt)
	if err != nil {
		return nil, err
	}
	found := make([]Found, len(near))
	var again []int32
	for q, list := range near {
		found[q].Hits = x.hits(list[:min(top, len(list))])
		near[q] = slices.DeleteFunc(list, func(n retrieval.Neighbor) bool { return x.Labels[n.Index] == "" })
		if x.labelled != nil && len(near[q]) < needed {
			again = append(again, int32(q))
		}
	}
	if len(again) > 0 {
		lists, err := retrieval.SearchAmong(ctx, queries.Select(again), x.gallery, x.labelled, needed, opt)
		if err != nil {
			return nil, err
		}
		for k, q := range again {
			near[q] = lists[k]
		}
	}
	for q, list := range near {
		if len(list) > 0 {
			chosen := x.classifier.Choose(vectors[q*x.Dim:][:x.Dim], list, nil)
			found[q].Prediction = &Prediction{Nearest: x.Labels[chosen.Index], Similarity: chosen.Score}
		}
	}
	return found, nil
}

// searchIn is Search among the images of a class, without predictions, or among all if that is empty.
func (x *Index) searchIn(ctx context.Context, class string, vectors []float32, top, threads int) ([]Found, error) {
	if class == "" {
		return x.Search(ctx, vectors, top, threads)
	}
	near, err := retrieval.SearchAmong(ctx, retrieval.Rows{X: vectors, Dim: x.Dim}, x.gallery, x.classes[class], top, retrieval.Options{Threads: threads})
	found := make([]Found, len(near))
	for q, list := range near {
		found[q].Hits = x.hits(list)
	}
	return found, err
}

func (x *Index) hits(near []retrieval.Neighbor) (hits []Hit) {
	for _, n := range near {
		i := int(n.Index)
		hits = append(hits, Hit{x.Paths[i], x.Labels[i], x.Splits[i], n.Score, i})
	}
	return hits
}
