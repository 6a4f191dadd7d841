package sweep

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestBriefNamesLoseOnlyWholeWordsThatAllShare(t *testing.T) {
	for _, names := range [][]struct{ whole, brief string }{
		{{"sop_a_base", "a_base"}, {"sop_ab_base", "ab_base"}},
		{{"tiny seed=1", "seed=1"}, {"tiny seed=2", "seed=2"}},
		{{"sop_a_", "a_"}, {"sop_a_b", "a_b"}},
		{{"sop_a", "sop_a"}, {"cub_a", "cub_a"}},
		{{"sop_a", "sop_a"}},
	} {
		e := &Estimate{}
		for _, name := range names {
			e.Rows = append(e.Rows, Needs{Name: name.whole})
		}
		cells, _ := e.shortCells()
		for i, name := range names {
			require.Equal(t, name.brief, cells[1+i][0])
		}
	}
}

func TestTheMemoryOfCPUsDoesNotStandBesideHoursOnGPUs(t *testing.T) {
	e := &Estimate{Total: Needs{Runs: 2, GPUs: 2, H100: 0.5, Cores: 14, Memory: 3 << 30, Disk: 1 << 30}}
	cells, _ := e.shortCells()
	require.NotContains(t, cells[0], "memory")
	require.Regexp(t, `^On CPUs, .* 3.00 GiB of memory.* about 30 minutes on 2 H100s, with 14 cores\.$`, e.Verdict())

	e.fitPhrase = "fits the GPUs (80 GB)"
	cells, _ = e.shortCells()
	require.Contains(t, cells[0], "memory")
	require.Regexp(t, `^The sweep fits the GPUs \(80 GB\), .* 3.00 GiB on the host`, e.Verdict())

	e.Total.Runs = 0
	require.Equal(t, "No run is left.", e.Verdict())
}
