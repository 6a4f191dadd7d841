package dataset

import (
	"image"
	"sync"
	"sync/atomic"

	"github.com/metrixml/metrix/dataset/internal/codec"
	"github.com/metrixml/metrix/dataset/internal/raster"
	"github.com/metrixml/metrix/internal/numeric/random"
)

// Cache keeps decoded images of a split within a budget of bytes. It keeps what came first and never
// evicts: a training epoch uses every image about once, and for such a cyclic order a
// least-recently-used cache would evict each image just before its next use. It is safe for
// concurrent use and takes no lock.
type Cache struct {
	split  *Split
	budget int64
	bytes  atomic.Int64 // total size of the cached images
	images []atomic.Pointer[image.RGBA]
	full   atomic.Bool   // set once an image did not fit the budget
	intact []atomic.Bool // for each image, whether it has been decoded without a warning; see codec.Scratch
}

// Cache returns a cache of the split's images that holds at most budget bytes of pixels (4 for each
// pixel); a budget of 0 or less holds nothing and decodes every time. A raw pack is not cached.
func (s *Split) Cache(budget int64) *Cache {
	return &Cache{split: s, budget: budget, images: make([]atomic.Pointer[image.RGBA], len(s.Images)), intact: make([]atomic.Bool, len(s.Images))}
}

// image returns image i, decoded. The image is shared: it must not be written to.
func (c *Cache) image(i int) (*image.RGBA, error) {
	if i >= 0 && i < len(c.images) {
		if img := c.images[i].Load(); img != nil {
			return img, nil
		}
	}
	img, err := c.split.Decode(i)
	if err != nil {
		return nil, err
	}
	c.keep(i, img)
	return img, nil
}

// keep stores img if its bytes still fit, reserving them first so that the budget holds at any time.
func (c *Cache) keep(i int, img *image.RGBA) {
	n := int64(len(img.Pix))
	if c.bytes.Add(n) > c.budget {
		c.full.Store(true)
		c.bytes.Add(-n)
	} else if !c.images[i].CompareAndSwap(nil, img) {
		c.bytes.Add(-n) // Another goroutine has stored the image first.
	}
}

// Train writes t.Train of image i to dst.
func (c *Cache) Train(dst []float32, i int, t *Transform, r *random.Rand) error {
	return c.use(i, t, r, func(p raster.Pixels) { t.train(dst, p, r) })
}

// TrainBytes writes a random crop of image i to dst, which has 3*Size*Width bytes: R, G, B of each pixel, row by row.
// If mirrored is true, the caller must still flip the crop horizontally. Randomness comes from r alone.
func (c *Cache) TrainBytes(dst []byte, i int, t *Transform, r *random.Rand) (mirrored bool, err error) {
	err = c.use(i, t, r, func(p raster.Pixels) { mirrored = t.trainBytes(dst, p, r) })
	return mirrored, err
}

// use calls do with the pixels of image i, which are valid until do returns. An image that is not cached may be decoded only
// down to the last row of the crop that t will draw next from r.
func (c *Cache) use(i int, t *Transform, r *random.Rand, do func(raster.Pixels)) error {
	if _, decoded := c.split.origin.(pixelSource); decoded { // The system's page cache already holds a raw pack.
		return c.split.view(i, do)
	}
	// Once the cache is full, an image that it lacks will not be kept, and needs no memory of its own.
	if c.full.Load() && i >= 0 && i < len(c.images) && c.images[i].Load() == nil {
		return c.useOnce(i, t, *r, do)
	}
	img, err := c.image(i)
	if err == nil {
		do(raster.Of(img))
	}
	return err
}

// scratches is a pool of decoding buffers. They hold no state that could change a result.
var scratches = sync.Pool{New: func() any { return new(codec.Scratch) }}

// useOnce is use for an image that will not be cached. It decodes into a pooled buffer, and predicts the crop from a copy of r.
func (c *Cache) useOnce(i int, t *Transform, r random.Rand, do func(raster.Pixels)) error {
	s := scratches.Get().(*codec.Scratch)
	defer scratches.Put(s)
	// Decoding can stop below the crop, but damage then goes unnoticed. So it stops early only for a file that has been decoded whole
	// before. s.Rows tells the decoder how many rows of a w x h image are needed, and nil means all.
	s.Intact = c.intact[i].Load()
	s.Rows = nil
	if s.Intact {
		s.Rows = func(w, h int) int { return t.trainingView(w, h, new(r)).area.Max.Y }
	}
	img, err := c.split.decodeInto(i, s)
	if err == nil {
		c.intact[i].Store(s.Intact) // The decoder sets Intact if it has met no warning.
		do(raster.Of(img))
	}
	return err
}
