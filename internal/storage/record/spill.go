package record

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"iter"
	"os"
	"slices"
)

// fanIn is the number of runs that are merged at a time.
const fanIn = 64

// Spill is a list that outgrows memory, in an unnamed temporary file. With Compare, it is a stable external merge sort.
// After its first error, it drops what is added and ends every iteration, so callers must ask Err.
type Spill[T any] struct {
	Encode  func(*Writer, T)
	Decode  func(*Reader) T
	Compare func(a, b T) int // Compare is nil for the order of Add.
	Buffer  int              // Buffer is the number of values that are held in memory.

	file     *os.File
	size     int64
	runs     []run
	buffered []T
	err      error
}

// run is a stream of sorted values in the file, each after a true, and then a false.
type run struct{ start, end int64 }

// Add appends a value. It must not be called during an iteration.
func (s *Spill[T]) Add(value T) {
	s.buffered = append(s.buffered, value)
	if len(s.buffered) >= s.Buffer {
		s.flush()
	}
}

// AddSorted appends values that are in their order already.
func (s *Spill[T]) AddSorted(values iter.Seq[T]) {
	s.flush()
	s.runs = append(s.runs, s.write(values))
}

func (s *Spill[T]) flush() {
	if len(s.buffered) == 0 {
		return
	}
	s.runs = append(s.runs, s.write(s.sorted()))
	s.buffered = s.buffered[:0]
}

func (s *Spill[T]) sorted() iter.Seq[T] {
	if s.Compare != nil {
		slices.SortStableFunc(s.buffered, s.Compare)
	}
	return slices.Values(s.buffered)
}

func (s *Spill[T]) write(values iter.Seq[T]) run {
	if s.file == nil && s.err == nil {
		s.file, s.err = os.CreateTemp("", "metrix-spill-")
		if s.err == nil {
			_ = os.Remove(s.file.Name()) // Its space is freed however the process ends.
		}
	}
	if s.err != nil {
		return run{}
	}
	w := NewLightWriter(s.file)
	for value := range values {
		w.Bool(true)
		s.Encode(w, value)
	}
	w.Bool(false)
	s.fail(w.Close())
	end, err := s.file.Seek(0, io.SeekCurrent)
	s.fail(err)
	written := run{s.size, end}
	s.size = end
	return written
}

// All returns the values in their order, as often as it is asked.
func (s *Spill[T]) All(ctx context.Context) iter.Seq[T] {
	return func(yield func(T) bool) {
		if len(s.runs) == 0 {
			s.sorted()(yield)
			return
		}
		s.flush()
		s.buffered = nil
		for s.Compare != nil && len(s.runs) > fanIn {
			var longer []run
			for group := range slices.Chunk(s.runs, fanIn) {
				longer = append(longer, s.write(s.merge(ctx, group)))
			}
			s.runs = longer
		}
		together := fanIn
		if s.Compare == nil {
			together = 1
		}
		for group := range slices.Chunk(s.runs, together) {
			for value := range s.merge(ctx, group) {
				if !yield(value) {
					return
				}
			}
		}
	}
}

// cursor is the next value of a run.
type cursor[T any] struct {
	*Reader
	run   int
	value T
}

func (s *Spill[T]) merge(ctx context.Context, runs []run) iter.Seq[T] {
	descending := func(a, b *cursor[T]) int { return cmp.Or(s.Compare(b.value, a.value), b.run-a.run) }
	return func(yield func(T) bool) {
		var queue []*cursor[T]
		advance := func(c *cursor[T]) {
			more := c.Bool()
			if more {
				c.value = s.Decode(c.Reader)
			}
			if !more || !c.OK() {
				s.fail(c.Close())
				return
			}
			at, _ := slices.BinarySearchFunc(queue, c, descending)
			queue = slices.Insert(queue, at, c)
		}
		for k, r := range runs {
			advance(&cursor[T]{Reader: NewLightReader(io.NewSectionReader(s.file, r.start, r.end-r.start)), run: k})
		}
		for len(queue) > 0 && s.err == nil {
			least := queue[len(queue)-1]
			queue = queue[:len(queue)-1]
			if !yield(least.value) {
				return
			}
			advance(least)
			s.fail(ctx.Err())
		}
	}
}

func (s *Spill[T]) fail(err error) { s.err = cmp.Or(s.err, err) }

// Err returns the first error.
func (s *Spill[T]) Err() error {
	if s.err == nil || s.err == context.Canceled {
		return s.err
	}
	return fmt.Errorf("a temporary file cannot be used: %w; set TMPDIR to a folder with free space", s.err)
}

// Close frees the file.
func (s *Spill[T]) Close() {
	_ = s.file.Close() // Nothing in it is needed any more, and it may be nil.
}
