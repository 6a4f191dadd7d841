package method

import (
	"slices"
	"strings"

	"github.com/metrixml/metrix/internal/eval/evaluate"
)

// Features are computed and cached in blocks of images, since an image's features can depend in their last bits on the other images
// of its block.

// inOrder cuts n images into blocks of consecutive images.
func inOrder(n int) [][]int {
	images := make([]int, n)
	for i := range images {
		images[i] = i
	}
	return slices.Collect(slices.Chunk(images, evaluate.BlockRows))
}

// byContent cuts images into blocks by the bits of their hashes, which are hexadecimal: a block that is too large is halved by the next
// bit. So a new image changes a single block, and neither names nor splits change any.
func byContent(hashes []string) (blocks [][]int) {
	const bits = 64 // images whose hashes share this many bits are copies
	var cut func(images []int, bit int)
	cut = func(images []int, bit int) {
		if len(images) <= evaluate.BlockRows || bit == bits {
			blocks = slices.AppendSeq(blocks, slices.Chunk(images, evaluate.BlockRows))
			return
		}
		// The images are sorted by hash and share all earlier bits, so those with a 0 come first.
		firstOne := slices.IndexFunc(images, func(i int) bool { return hashBit(hashes[i], bit) == 1 })
		if firstOne < 0 {
			firstOne = len(images)
		}
		cut(images[:firstOne], bit+1)
		cut(images[firstOne:], bit+1)
	}
	images := slices.Concat(inOrder(len(hashes))...)
	slices.SortStableFunc(images, func(a, b int) int { return strings.Compare(hashes[a], hashes[b]) })
	cut(images, 0)
	return blocks
}

// hashBit returns a bit of a hexadecimal hash. Bit 0 is the most significant one.
func hashBit(hash string, bit int) int {
	digit := strings.IndexByte("0123456789abcdef", hash[bit/4])
	return digit >> (3 - bit%4) & 1
}
