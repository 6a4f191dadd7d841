package evalset

import (
	"fmt"
	"strings"

	"github.com/metrixml/metrix/internal/eval/evaluate"
	"github.com/metrixml/metrix/internal/eval/split"
)

// candidates are the queries of an evaluation before the images that the model has seen are left out. They come from a dataset,
// from a search in an index, or from stored embeddings.
type candidates struct {
	split.Fold // Fold.Queries lists the candidates.
	// sums has the content hash of each image's file, and imageSums the hash that also covers its box. The queries are indices in both.
	sums, imageSums []uint64
	published       bool // published says that the queries belong to a published benchmark.
}

// unseenQueries are the candidates that are scored. The others were left out for one of two reasons: Fold.Copied counts those
// that are identical to a training image of the scored dataset, and Fold.Fitted counts the rest.
type unseenQueries struct{ split.Fold }

// unseen leaves out the candidates that the model has seen. A published benchmark has a few copies of training images among its
// queries, so it keeps all queries unless the model was fitted on more than half of them.
func (c candidates) unseen(e split.Exposure) unseenQueries {
	if c.sums == nil { // Without hashes, no image can be recognised.
		return unseenQueries{Fold: c.Fold}
	}
	if c.published {
		fittedQueries := e.Fitted.Among(pick(c.sums, c.Queries))
		if fittedQueries <= len(c.Queries)/2 {
			return unseenQueries{Fold: c.Fold}
		}
	}
	return unseenQueries{e.Unseen(c.Fold, c.sums, c.imageSums)}
}

// check fails if no query is left. name is what the error calls the candidates.
func (u unseenQueries) check(name string) error {
	switch {
	case len(u.Queries) > 0:
		return nil
	case u.Fitted == 0:
		// The queries were all copies, or there were none. Flaw words both cases, and needs no images for a fold without a gallery.
		return nothingToScore(split.Flaw(nil, u.Fold, name, nil))
	}
	return nothingToScore("the model was fitted on every query of the "+name, "give new images, or score these anyway with --split all")
}

// String counts the candidates that are left out, in a line for each reason.
func (u unseenQueries) String() string {
	notCopied := len(u.Queries) + u.Fitted
	text := sentence(evaluate.Unscored(u.Copied, notCopied))
	if u.Fitted > 0 {
		text += fmt.Sprintf("\nThe model was fitted on %d of the %d queries, and these are not scored; --split all scores all images.",
			u.Fitted, u.Copied+notCopied)
	}
	return strings.TrimSpace(text)
}
