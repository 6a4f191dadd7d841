package method

import (
	"slices"
	"strings"

	"github.com/metrixml/metrix/internal/eval/evaluate"
)

// Features are computed and cached in blocks, since those of an image can depend in their last bits on the others of its block.

// inOrder cuts n images into blocks as they come.
func inOrder(n int) [][]int {
	images := make([]int, n)
	for i := range images {
		images[i] = i
	}
	return slices.Collect(slices.Chunk(images, evaluate.BlockRows))
}

// byContent cuts images into blocks by the bits of their hashes, which are hexadecimal: a block that is too large is halved by the next
// bit. So a new image changes a single block, and neither names nor splits change any.
func byContent(sums []string) (blocks [][]int) {
	const bits = 64 // images that share more are copies
	var cut func(images []int, bit int)
	cut = func(images []int, bit int) {
		if len(images) <= evaluate.BlockRows || bit == bits {
			blocks = slices.AppendSeq(blocks, slices.Chunk(images, evaluate.BlockRows))
			return
		}
		set := slices.IndexFunc(images, func(i int) bool {
			return strings.IndexByte("0123456789abcdef", sums[i][bit/4])>>(3-bit%4)&1 == 1
		})
		if set < 0 {
			set = len(images)
		}
		cut(images[:set], bit+1)
		cut(images[set:], bit+1)
	}
	images := slices.Concat(inOrder(len(sums))...)
	slices.SortStableFunc(images, func(a, b int) int { return strings.Compare(sums[a], sums[b]) })
	cut(images, 0)
	return blocks
}
