package devices

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// Processes of a host take the next devices each, and begin again behind the last.
func TestDevicesOfProcesses(t *testing.T) {
	for _, c := range []struct {
		rank                   string
		device, count, visible int
		want                   []int
	}{
		{"", RankDevice, 2, 8, []int{0, 1}},
		{"0", RankDevice, 4, 8, []int{0, 1, 2, 3}},
		{"1", RankDevice, 4, 8, []int{4, 5, 6, 7}},
		{"2", RankDevice, 4, 8, []int{0, 1, 2, 3}},
		{"1", 2, 2, 8, []int{2, 3}},
		{"1", RankDevice, 3, 0, []int{0, 1, 2}}, // a CPU in the place of GPUs
	} {
		t.Setenv(LocalRank, c.rank)
		got, err := devicesFrom(c.device, c.count, c.visible)
		require.NoError(t, err)
		require.Equal(t, c.want, got, "%+v", c)
	}
	t.Setenv(LocalRank, "first")
	_, err := devicesFrom(RankDevice, 2, 8)
	require.ErrorContains(t, err, LocalRank)

	var n Count
	require.Equal(t, "1", n.String())
	require.Error(t, n.Parse("0"))
	require.NoError(t, n.Parse("all"))
	require.Equal(t, "all", n.String())
	require.NoError(t, n.Parse("4"))
	require.Equal(t, "4", n.String())
}
