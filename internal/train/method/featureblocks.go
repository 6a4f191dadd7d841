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
		set := slices.IndexFunc(images, func(i int) bool {
			return strings.IndexByte("0123456789abcdef", hashes[i][bit/4])>>(3-bit%4)&1 == 1
		})
		if set < 0 {
			set = len(images)
		}
		cut(images[:set], bit+1)
		cut(images[set:], bit+1)
	}
	images := slices.Concat(inOrder(len(hashes))...)
	slices.SortStableFunc(images, func(a, b int) int { return strings.Compare(hashes[a], hashes[b]) })
	cut(images, 0)
	return blocks
}
