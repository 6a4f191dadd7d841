package mixpool

import (
	"math"

	"github.com/metrixml/metrix/internal/numeric/exact"
	"github.com/metrixml/metrix/internal/numeric/parallel"
	"github.com/metrixml/metrix/metrix"
)

// Mixes are pooled mixes, with what their backward pass needs. The zero value is empty, and its memory is reused.
type Mixes struct {
	Pooled []float32 // pairs x channels

	pairs metrix.Operator
	slots [][lanes]int32 // the slot of each channel's maximum, by block and pair
}

// Mix pools the mixes of pairs of packed feature maps. dst refers to pairs until the next call. A packed feature map has a block for
// each group of lanes channels. A block has slots of lanes values: the linear part in slot 0, and the positions in the further slots.
// A pair stands for Lambda times the feature map I, plus 1 - Lambda times the feature map J.
func (p *Pooling) Mix(dst *Mixes, packed []float32, pairs metrix.Operator, threads int) {
	channels, width, blockSize := p.Channels(), p.Width(), p.slots*lanes
	if cap(dst.Pooled) < len(pairs)*channels {
		dst.Pooled, dst.slots = make([]float32, len(pairs)*channels), make([][lanes]int32, len(pairs)*p.blocks())
	}
	dst.Pooled, dst.pairs = dst.Pooled[:len(pairs)*channels], pairs
	parallel.For(threads, p.blocks(), func(_, block int) {
		var out [lanes]float32
		for k, pair := range pairs {
			a, b := packed[int(pair.I)*width+block*blockSize:][:blockSize], packed[int(pair.J)*width+block*blockSize:][:blockSize]
			mixBlock(&out, &dst.slots[block*len(pairs)+k], a, b, pair.Lambda)
			copy(dst.Pooled[k*channels+block*lanes:(k+1)*channels], out[:])
		}
	})
}

// mixBlockPlain pools the mix of two blocks, and finds the first slot with each channel's maximum. Products are rounded as in metrix.Operator.
func mixBlockPlain(dst *[lanes]float32, slots *[lanes]int32, a, b []float32, lambda float32) {
	mix := func(i int) float32 { return float32(lambda*a[i]) + float32((1-lambda)*b[i]) }
	for lane := range lanes {
		dst[lane] = mix(lane)
		// A block with a single slot belongs to a pooling without a maximum.
		if len(a) == lanes {
			continue
		}
		largest, slot := mix(lanes+lane), 1
		for i := 2*lanes + lane; i < len(a); i += lanes {
			if x := mix(i); x > largest {
				largest, slot = x, i/lanes
			}
		}
		dst[lane], slots[lane] = dst[lane]+largest, int32(slot)
	}
}

// MixBackward adds the gradient with respect to the packed feature maps to their exact sums. dPooled is the gradient with respect
// to m.Pooled, and mixes is the most mixes of the whole batch that one feature map is in. The only error is exact.ErrRange.
func (p *Pooling) MixBackward(sums []int64, m *Mixes, dPooled []float32, mixes, threads int) error {
	// Within this limit, no exact sum can overflow. The comparison below is negated so that it also refuses NaN.
	limit := exact.Max(mixes)
	for _, d := range dPooled {
		if !(math.Abs(float64(d)) <= limit) {
			return exact.ErrRange
		}
	}
	channels, width, blockSize := p.Channels(), p.Width(), p.slots*lanes
	// Threads have different blocks of channels, and so never add to the same sum.
	parallel.For(threads, p.blocks(), func(_, block int) {
		for k, pair := range m.pairs {
			a, b := sums[int(pair.I)*width+block*blockSize:][:blockSize], sums[int(pair.J)*width+block*blockSize:][:blockSize]
			weightA, weightB := float64(pair.Lambda)/exact.Unit, float64(1-pair.Lambda)/exact.Unit
			slots := &m.slots[block*len(m.pairs)+k]
			for lane, d := range dPooled[k*channels+block*lanes : k*channels+min((block+1)*lanes, channels)] {
				da, db := int64(weightA*float64(d)), int64(weightB*float64(d))
				a[lane] += da
				b[lane] += db
				// With max pooling, the gradient also goes to the position of the maximum.
				if blockSize > lanes {
					at := int(slots[lane])*lanes + lane
					a[at] += da
					b[at] += db
				}
			}
		}
	})
	return nil
}
