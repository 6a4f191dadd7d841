package serve

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/metrixml/metrix/internal/embeddings/vectors"
)

// Box is a row's box in requests and hits: xmin, ymin, xmax and ymax. The zero box is the whole image.
type Box vectors.Box

// String writes the box as a request does.
func (b Box) String() string { return fmt.Sprintf("%d,%d,%d,%d", b[0], b[1], b[2], b[3]) }

// IsZero reports whether the box is the whole image.
func (b Box) IsZero() bool { return b == Box{} }

// parseBox reads a box as a request writes it, such as "10,20,110,220".
func parseBox(text string) (b Box, err error) {
	numbers := strings.SplitN(text, ",", len(b))
	for i := 0; i < len(numbers) && err == nil; i++ {
		b[i], err = strconv.Atoi(strings.TrimSpace(numbers[i]))
	}
	if err != nil || len(numbers) != len(b) {
		return b, fmt.Errorf("box is %.100q; it must be XMIN,YMIN,XMAX,YMAX in whole pixels, as in a hit", text)
	}
	return b, nil
}

// notIndexed is the error for a path, or a box of that path, that the index lacks.
type notIndexed struct{ error }

// rowOf finds a row by its path and its box. box may be nil if the path has only one box, or has a row for the whole image.
func (x *Index) rowOf(path string, box *Box) (int, error) {
	var wanted Box
	if box != nil {
		wanted = *box
	}
	first := -1              // the first row with this path and another box
	hasSeveralBoxes := false // the path has more than one such box
	for row, other := range x.Paths {
		if other != path {
			continue
		}
		switch {
		case boxOf(&x.Table, row) == wanted:
			return row, nil
		case first < 0:
			first = row
		case boxOf(&x.Table, row) != boxOf(&x.Table, first):
			hasSeveralBoxes = true
		}
	}
	switch {
	case first < 0:
		return 0, notIndexed{fmt.Errorf("there is no image %.200q; POST searches for an image of your own", path)}
	case box != nil:
		return 0, notIndexed{fmt.Errorf("the image %q has no box %v in the index", path, wanted)}
	case hasSeveralBoxes:
		return 0, fmt.Errorf("the image %q has several boxes in the index; name one, such as box=%v", path, boxOf(&x.Table, first))
	}
	return first, nil // No box was named, and the path has only one.
}

func boxOf(t *vectors.Table, row int) Box { return Box(vectors.BoxOf(t.Box(row))) }
