package lower

import "slices"

// Span is a buffer of a slab that is in use from step First to step Last, both included. Plan sets At, where
// it begins.
type Span struct {
	Bytes, At   int64
	First, Last int
}

// Use notes that a step works on the buffer; nil is none.
func (s *Span) Use(step int) {
	if s != nil {
		s.First, s.Last = min(s.First, step), max(s.Last, step)
	}
}

// Plan gives buffers their places on one slab and returns its size. Two lie in the same place only if they are
// never in use at the same time. In the order of their first steps, each takes the lowest gap between those in
// use at its time that it fits into:
//
//	offset
//	  ^   |  b  |     c     |
//	  |   |  b  |     c     |
//	  |   | a |    d    |         d fits where a was
//	  +----------------------> step
//
// Places are multiples of alignment. The cost is the square of the number of spans. Equal spans give equal plans.
func Plan(spans []*Span, alignment int64) (size int64) {
	order := slices.Clone(spans)
	slices.SortStableFunc(order, func(a, b *Span) int { return a.First - b.First })
	room := func(s *Span) int64 { return (s.Bytes + alignment - 1) / alignment * alignment }
	var placed []*Span // by place
	for _, s := range order {
		lowest, where := int64(0), 0
		for k, other := range placed {
			if other.Last < s.First || other.First > s.Last {
				continue
			}
			if lowest+room(s) <= other.At {
				break
			}
			lowest, where = max(lowest, other.At+room(other)), k+1
		}
		for where < len(placed) && placed[where].At < lowest {
			where++
		}
		s.At = lowest
		placed = slices.Insert(placed, where, s)
		size = max(size, lowest+room(s))
	}
	return size
}
