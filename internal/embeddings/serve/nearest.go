package serve

import (
	"context"

	"github.com/metrixml/metrix/internal/embeddings/vectors"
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
	// Prediction is there if an image of the user's was searched for among all classes, and a hit has a label.
	Prediction *Prediction `json:"prediction,omitempty"`
}

// Nearest returns the top images for each vector in x.
func Nearest(ctx context.Context, index *vectors.Set, x []float32, top, threads int) ([][]Hit, error) {
	queries, gallery := retrieval.Rows{X: x, Dim: index.Dim}, retrieval.Rows{X: index.X, Dim: index.Dim}
	near, err := retrieval.Search(ctx, queries, gallery, 0, queries.Len(), top, retrieval.Options{Threads: threads})
	return hitsOf(index, near), err
}

// nearestOf is Nearest among the images of a class, or among all if that is empty.
func (c *collection) nearestOf(ctx context.Context, class string, x []float32, top, threads int) ([][]Hit, error) {
	if class == "" {
		return Nearest(ctx, c.Set, x, top, threads)
	}
	queries, gallery := retrieval.Rows{X: x, Dim: c.Dim}, retrieval.Rows{X: c.X, Dim: c.Dim}
	near, err := retrieval.SearchAmong(ctx, queries, gallery, c.classes[class], top, retrieval.Options{Threads: threads})
	return hitsOf(c.Set, near), err
}

func hitsOf(index *vectors.Set, near [][]retrieval.Neighbor) [][]Hit {
	hits := make([][]Hit, len(near))
	for q, list := range near {
		for _, n := range list {
			i := int(n.Index)
			hits[q] = append(hits[q], Hit{index.Paths[i], index.Labels[i], index.Splits[i], n.Score, i})
		}
	}
	return hits
}
