package lower

import "slices"

// Span is a buffer of a slab that is in use from step First to step Last, both included. Plan sets At, its
// offset in the slab.
type Span struct {
	Bytes, At   int64
	First, Last int
}

// Use extends the buffer's lifetime to include a step. It does nothing for a nil Span.
func (s *Span) Use(step int) {
	if s != nil {
		s.First, s.Last = min(s.First, step), max(s.Last, step)
	}
}

// Plan assigns each buffer an offset in one slab, and returns the slab's size. Two buffers overlap only if they are
// never in use at the same time. In the order of their first steps, each buffer takes the lowest gap that it fits into,
// among the buffers that are in use at its time:
//
//	offset
//	  ^   |  b  |     c     |
//	  |   |  b  |     c     |
//	  |   | a |    d    |         d fits where a was
//	  +----------------------> step
//
// Offsets are multiples of alignment. The cost is quadratic in the number of spans. Equal spans give equal plans.
func Plan(spans []*Span, alignment int64) (size int64) {
	order := slices.Clone(spans)
	slices.SortStableFunc(order, func(a, b *Span) int { return a.First - b.First })
	alignedSize := func(s *Span) int64 { return (s.Bytes + alignment - 1) / alignment * alignment }
	var placed []*Span // sorted by offset
	for _, s := range order {
		// offset is the start of the gap that is being tried, and position is where s goes in placed.
		offset, position := int64(0), 0
		for k, other := range placed {
			if other.Last < s.First || other.First > s.Last { // the two are never in use together
				continue
			}
			if offset+alignedSize(s) <= other.At { // s fits below other
				break
			}
			offset, position = max(offset, other.At+alignedSize(other)), k+1
		}
		for position < len(placed) && placed[position].At < offset {
			position++
		}
		s.At = offset
		placed = slices.Insert(placed, position, s)
		size = max(size, offset+alignedSize(s))
	}
	return size
}
