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

	// The queries are indices in both lists of hashes. One file can give several images, each cropped to its own bounding box.
	sums      []uint64 // hash of the contents of each image's file
	imageSums []uint64 // hash of each image's file together with its bounding box

	published bool // the queries belong to a published benchmark
}

// unseenQueries are the candidates that are scored. The others were left out for one of two reasons: Fold.Copied counts those
// that are identical to a training image of the scored dataset, and Fold.Fitted counts the rest.
type unseenQueries struct{ split.Fold }

// unseen leaves out the candidates that the model has seen. A published benchmark usually keeps them.
// exposure has the hashes of the images that count as seen.
func (c candidates) unseen(exposure split.Exposure) unseenQueries {
	if c.sums == nil { // Without hashes, no image can be recognised.
		return unseenQueries{Fold: c.Fold}
	}
	if c.published && exposure.SparesBenchmark(pick(c.sums, c.Queries)) {
		return unseenQueries{Fold: c.Fold}
	}
	return unseenQueries{Fold: exposure.Unseen(c.Fold, c.sums, c.imageSums)}
}

// check fails if no query is left. name is what the error calls the candidates.
func (u unseenQueries) check(name string) error {
	if len(u.Queries) > 0 {
		return nil
	}
	if u.Fitted > 0 {
		return nothingToScore("the model was fitted on every query of the "+name, "give new images, or score these anyway with --split all")
	}
	// The candidates were all copies of training images, or there were none. Flaw needs no images, since the fold has no gallery.
	flaw, remedy := split.Flaw(nil, u.Fold, name, nil)
	return nothingToScore(flaw, remedy)
}

// String counts the candidates that are left out, in a line for each reason.
func (u unseenQueries) String() string {
	notCopied := len(u.Queries) + u.Fitted
	total := u.Copied + notCopied
	text := sentence(evaluate.Unscored(u.Copied, notCopied)) // The text is empty if there are no copies.
	if u.Fitted > 0 {
		text += fmt.Sprintf("\nThe model was fitted on %d of the %d queries, and these are not scored; --split all scores all images.",
			u.Fitted, total)
	}
	return strings.TrimSpace(text)
}
