package engine

import (
	"unsafe"

	"golang.org/x/sys/unix"
)

// hugePage is the size of the pages that the system is asked for.
const hugePage = 2 << 20

// inHugePages asks the system to keep a new block in huge pages, which speeds up passes over hundreds of MiB.
// It is only a hint, and changes no result.
func inHugePages(block []float32) []float32 {
	bytes := unsafe.Slice((*byte)(unsafe.Pointer(unsafe.SliceData(block))), 4*len(block))
	// Only the huge pages that lie wholly within the block are asked for. skip is the number of bytes before the first of them.
	skip := int(-uintptr(unsafe.Pointer(unsafe.SliceData(bytes))) % hugePage)
	if whole := (len(bytes) - skip) &^ (hugePage - 1); whole > 0 {
		_ = unix.Madvise(bytes[skip:skip+whole], unix.MADV_HUGEPAGE)
	}
	return block
}
