package record

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"iter"
	"os"
	"slices"
)

// A merge reads up to fanIn sorted runs at a time, each through a buffer of runBufferBytes. Unlike other streams of this
// package, runs are not compressed, since that would take longer than writing them.
const (
	fanIn          = 256
	runBufferBytes = 16 << 10
)

// Spill is a list that outgrows memory, in an unnamed temporary file. With Compare, it is a stable external merge sort.
// After its first error, it drops what is added and ends every iteration, so callers must check Err.
//
// The caller sets the exported fields, adds values, iterates with All, and ends with Close. The file holds runs, which are sequences of
// values. With Compare, each full buffer is sorted and written as a run, and All merges the runs. Without Compare, values go straight
// into an open run, and All reads the runs in turn. A Spill is not safe for concurrent use.
type Spill[T any] struct {
	Encode func(*Writer, T) // Encode writes one value.
	// Decode reads what Encode has written. It may reuse the memory of used, which is the previous value of the same run, or else the
	// zero value. If it does, a value that All yields is valid only until the next one.
	Decode  func(r *Reader, used T) T
	Compare func(a, b T) int // Compare is nil to keep the order in which values were added.
	Buffer  int              // Buffer is the number of values that are sorted in memory.

	file     *os.File // file is nil until the first run begins.
	size     int64    // size is the end of the last complete run in the file.
	runs     []run    // runs are the complete runs, in the order of their values' arrival.
	buffered []T      // buffered has the values that are not written yet. It stays empty without Compare.
	openRun  *Writer  // openRun writes the run that has not ended yet, or is nil.
	err      error
}

// run is the byte range of a sorted sequence of values in the file. A Bool precedes each value (true), and ends the run (false).
type run struct{ start, end int64 }

// Add appends a value. It must not be called during an iteration. With Compare, the list holds on to the value, so the caller must
// not reuse its memory. Without Compare, the value is encoded at once.
func (s *Spill[T]) Add(value T) {
	if s.Compare == nil {
		s.appendToRun(value)
		return
	}
	s.buffered = append(s.buffered, value)
	if len(s.buffered) >= s.Buffer {
		s.flush()
	}
}

// AddSorted appends values that are already sorted, as a run of their own. It encodes each at once.
func (s *Spill[T]) AddSorted(values iter.Seq[T]) {
	s.flush()
	s.runs = append(s.runs, s.writeRun(values))
}

// flush ends the open run, and writes the buffered values as another, sorted run.
func (s *Spill[T]) flush() {
	if s.openRun != nil {
		s.runs = append(s.runs, s.endRun())
	}
	if len(s.buffered) == 0 {
		return
	}
	s.runs = append(s.runs, s.writeRun(s.sorted()))
	s.buffered = s.buffered[:0]
}

// sorted sorts the buffered values in place, and iterates over them.
func (s *Spill[T]) sorted() iter.Seq[T] {
	slices.SortStableFunc(s.buffered, s.Compare)
	return slices.Values(s.buffered)
}

// writeRun writes values as a run of their own, and returns its range without adding it to s.runs. No run may be open.
func (s *Spill[T]) writeRun(values iter.Seq[T]) run {
	for value := range values {
		s.appendToRun(value)
	}
	return s.endRun()
}

// beginRun opens a run unless one is open, and reports whether it can be written. The first call creates the file.
func (s *Spill[T]) beginRun() bool {
	if s.file == nil && s.err == nil {
		s.file, s.err = os.CreateTemp("", "metrix-spill-")
		if s.err == nil {
			_ = os.Remove(s.file.Name()) // Its space is freed however the process ends.
		}
	}
	if s.openRun == nil && s.err == nil {
		s.openRun = &Writer{out: bufio.NewWriterSize(s.file, bufferBytes)}
	}
	return s.err == nil
}

// appendToRun appends a value to the open run, which it begins if necessary.
func (s *Spill[T]) appendToRun(value T) {
	if s.beginRun() {
		s.openRun.Bool(true) // A value follows.
		s.Encode(s.openRun, value)
	}
}

// endRun ends the open run, or writes an empty one if none is open, and returns its range.
func (s *Spill[T]) endRun() run {
	if !s.beginRun() {
		return run{}
	}
	s.openRun.Bool(false) // No more values follow.
	s.fail(s.openRun.out.Flush())
	s.openRun = nil
	end, err := s.file.Seek(0, io.SeekCurrent)
	s.fail(err)
	written := run{s.size, end}
	s.size = end
	return written
}

// All iterates over the values in their order. It may be called more than once. If ctx ends while the file is read, the
// iteration stops, and the list keeps that error like any other.
func (s *Spill[T]) All(ctx context.Context) iter.Seq[T] {
	return func(yield func(T) bool) {
		// Nothing has been written to the file, so all values are in memory.
		if len(s.runs) == 0 && s.openRun == nil {
			s.sorted()(yield)
			return
		}
		s.flush()
		s.buffered = nil // This frees the buffer's memory for the merge.
		// Too many runs are merged into longer ones, which are appended to the file, until one merge can read them all.
		for s.Compare != nil && len(s.runs) > fanIn {
			var longer []run
			for group := range slices.Chunk(s.runs, fanIn) {
				longer = append(longer, s.writeRun(s.merge(ctx, group)))
			}
			s.runs = longer
		}
		// Without Compare, the runs are read one after the other. A merge of one run compares nothing.
		runsPerMerge := fanIn
		if s.Compare == nil {
			runsPerMerge = 1
		}
		for group := range slices.Chunk(s.runs, runsPerMerge) {
			for value := range s.merge(ctx, group) {
				if !yield(value) {
					return
				}
			}
		}
	}
}

// cursor reads one run in a merge.
type cursor[T any] struct {
	*Reader
	runIndex int // position of the run in the merge, which breaks ties
	value    T   // the next value of the run
}

// merge iterates over the values of several runs in sorted order. Of equal values, that of the earlier run comes first. Its queue
// has a cursor for each run in descending order, so that the least is taken from the end.
func (s *Spill[T]) merge(ctx context.Context, runs []run) iter.Seq[T] {
	descending := func(a, b *cursor[T]) int { return cmp.Or(s.Compare(b.value, a.value), b.runIndex-a.runIndex) }
	return func(yield func(T) bool) {
		var queue []*cursor[T]
		// advance reads the next value of a cursor and puts the cursor into the queue. At the end of its run, or after an error,
		// it closes the cursor instead. Close returns the reader's error, and fails if bytes are left over.
		advance := func(c *cursor[T]) {
			more := c.Bool()
			if more {
				c.value = s.Decode(c.Reader, c.value)
			}
			if !more || !c.OK() {
				s.fail(c.Close())
				return
			}
			at, _ := slices.BinarySearchFunc(queue, c, descending)
			queue = slices.Insert(queue, at, c)
		}
		for k, r := range runs {
			in := io.NewSectionReader(s.file, r.start, r.end-r.start)
			advance(&cursor[T]{Reader: &Reader{in: in, buffer: make([]byte, runBufferBytes)}, runIndex: k})
		}
		for len(queue) > 0 && s.err == nil {
			smallest := queue[len(queue)-1]
			queue = queue[:len(queue)-1]
			if !yield(smallest.value) {
				return
			}
			advance(smallest)
			s.fail(ctx.Err())
		}
	}
}

// fail records err, unless it is nil or there is an earlier error.
func (s *Spill[T]) fail(err error) { s.err = cmp.Or(s.err, err) }

// Err returns the first error. Any error but a cancellation is reported as one of the temporary file.
func (s *Spill[T]) Err() error {
	if s.err == nil || s.err == context.Canceled {
		return s.err
	}
	return fmt.Errorf("a temporary file cannot be used: %w; set TMPDIR to a folder with free space", s.err)
}

// Close frees the file.
func (s *Spill[T]) Close() {
	_ = s.file.Close() // The content is no longer needed, and the file may be nil.
}
