package classorder

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTheNumberOfGroupsIsRounded(t *testing.T) {
	for _, c := range [][3]int{{104, 20, 5}, {110, 20, 6}, {29, 20, 1}, {30, 20, 2}, {4, 20, 1}, {7, 1, 7}, {7, 0, 1}} {
		require.Equal(t, c[2], GroupCount(c[0], c[1]), "%d classes in groups of %d", c[0], c[1])
	}
}

func TestGroupsTakeTheClassesInTheOrderOfTheirFirstRows(t *testing.T) {
	groupOf, groups := Groups([]int32{9, 4, 9, 7, 0, 4, 2, 7, 0}, 3)
	require.Equal(t, 2, groups)
	require.Equal(t, []int32{0, 0, 0, 0, 1, 0, 1, 0, 1}, groupOf)
}
