package packfile

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"image"

	"github.com/metrixml/metrix/dataset/internal/phrase"
	"github.com/metrixml/metrix/internal/storage/record"
)

// CopyCounter counts identical images in constant memory. Its zero value is ready.
type CopyCounter struct{ images record.Spill[fingerprint] }

// fingerprint has the hashes of an image and of its label. The latter is 0 for an image without a label.
type fingerprint struct{ image, label int64 }

// Add counts an image, of which box is the part that is used.
func (c *CopyCounter) Add(im Stored, box image.Rectangle, label string) {
	if c.images.Buffer == 0 {
		c.images = record.Spill[fingerprint]{
			Encode: func(w *record.Writer, f fingerprint) {
				w.Int64(f.image)
				w.Int64(f.label)
			},
			Decode:  func(r *record.Reader, _ fingerprint) fingerprint { return fingerprint{r.Int64(), r.Int64()} },
			Compare: func(a, b fingerprint) int { return cmp.Compare(a.image, b.image) },
			Buffer:  1 << 15,
		}
	}
	if !box.Empty() {
		im.SHA256 = sha256.Sum256(fmt.Append(nil, im.SHA256, box))
	}
	c.images.Add(fingerprint{int64(binary.LittleEndian.Uint64(im.SHA256[:])), int64(Checksum([]byte(label)))})
}

// Note returns a note on how many images are copies, or "" if there are none. It ends the count.
func (c *CopyCounter) Note(ctx context.Context) (string, error) {
	defer c.images.Close()
	// The fingerprints come sorted by image, so the copies of an image follow its first one.
	var first fingerprint
	copies, withSeveralLabels, firstIsCounted := 0, 0, false
	for next := range c.images.All(ctx) {
		if next.image != first.image {
			first = next
			firstIsCounted = false
			continue
		}
		copies++
		first.label = cmp.Or(first.label, next.label)
		if next.label != 0 && next.label != first.label && !firstIsCounted {
			withSeveralLabels++
			firstIsCounted = true
		}
	}
	if copies == 0 {
		return "", c.images.Err()
	}
	text := phrase.Count(copies, "image is", "images are") + " identical to another"
	if withSeveralLabels > 0 {
		text += ", and " + phrase.Count(withSeveralLabels, "image has", "images have") + " copies with different labels"
	}
	return text + "; `metrix data verify` lists those with a label", c.images.Err()
}
