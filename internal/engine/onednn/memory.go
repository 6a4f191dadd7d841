package onednn

import (
	"fmt"

	"github.com/metrixml/metrix/internal/engine/lower"
)

// A tape is the memory that a forward pass keeps for its backward pass, and the slab is the scratch memory of a call. Both are divided
// into buffers.

// take allocates memory outside Go's heap, aligned to pages.
func (l *library) take(bytes int64) (uintptr, error) {
	if address := l.alloc(bytes); address != 0 {
		return address, nil
	}
	return 0, fmt.Errorf("the system has no %d MiB: use fewer rows in one call, or fewer threads", bytes>>20)
}

// give frees memory that take has allocated.
func (l *library) give(x lower.Piece) error {
	if x.Address != 0 {
		l.free(x.Address, x.Bytes)
	}
	return nil
}

const page, hugePage = 4 << 10, 2 << 20

// inPages rounds the size of a tape or a slab up to huge pages, unless that would waste much: a step can have thousands of small tapes.
// From eight huge pages on, the waste is below an eighth.
func inPages(bytes int64) int64 {
	if bytes < 8*hugePage {
		return bytes
	}
	return (bytes + hugePage - 1) / hugePage * hugePage
}

// buffer is a piece of a tape or of the slab, for all rows of a call, or a piece of a worker's local memory, for
// the span that the worker is computing. Its lower.Span is no span of rows, but its lifetime: First and Last are indices of sections.
type buffer struct {
	lower.Span
	row    int64 // bytes from row to row
	onTape bool  // kept for the backward pass
	local  bool  // used within one section: each worker has its own, for one span
	shared bool  // holds the gradient of several values, so it must not be overwritten
	pinned int   // the last section in which it must not be overwritten
}

// alignment is the multiple of bytes to which aligned rounds a size up.
const alignment = 64

func aligned(bytes int64) int64 { return (bytes + alignment - 1) / alignment * alignment }
