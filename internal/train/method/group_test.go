package method

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/eval/evaluate"
	"github.com/metrixml/metrix/internal/train/step"
)

func TestImagesAreDealtBySpeedInWholeBlocks(t *testing.T) {
	g := Group{Place: &step.Place{World: 3}, Speeds: []float64{1, 2, 1}}
	require.Equal(t, []int{64, 128, 58}, Lengths(g.dealImages(250), 1))
	require.Equal(t, []int{32, 8, 0}, Lengths(g.dealImages(40), 1))
}

func TestANewImageChangesOneBlockOfFeatures(t *testing.T) {
	t.Parallel()
	blocks := func(hashes []string) (all []string) {
		seen := 0
		for _, block := range byContent(hashes) {
			require.LessOrEqual(t, len(block), evaluate.BlockRows)
			var own []string
			for _, i := range block {
				own = append(own, hashes[i])
			}
			all, seen = append(all, strings.Join(own, " ")), seen+len(block)
		}
		require.Equal(t, len(hashes), seen)
		return all
	}
	var hashes []string
	for i := range 1000 {
		hashes = append(hashes, fmt.Sprintf("%x", sha256.Sum256(fmt.Append(nil, max(i, 70))))) // the first 71 images are copies, more than fit into a block
	}
	before := blocks(hashes[:999])
	slices.Reverse(hashes)
	after := blocks(hashes)
	require.Len(t, slices.DeleteFunc(before, func(b string) bool { return slices.Contains(after, b) }), 1)
}
