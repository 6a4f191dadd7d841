package dryrun

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/engine/gpumemory"
)

func TestTheVerdictOnCPUs(t *testing.T) {
	plan, _, _ := onSOP(t, "multi_similarity_baseline")
	enough := Host{Workers: 2, Bytes: 2 * uint64(plan.MemoryBytes)}
	require.Regexp(t, `^It needs about \S+ GiB of memory for a worker\.$`, plan.Verdict(Host{}))

	plan.Time = &Duration{Seconds: 600, remedy: "to shorten it, use a GPU"}
	require.Equal(t, "It fits this machine's memory. It takes about 10 minutes on this machine.", plan.Verdict(enough))
	plan.Time.Seconds = 7200
	require.Equal(t, "It fits this machine's memory. It takes about 2 hours on this machine. To shorten it, use a GPU.", plan.Verdict(enough))
	enough.Workers++
	require.Equal(t, "It may not fit this machine's memory. It takes about 2 hours on this machine. To make it fit, set a small batch.micro.",
		plan.Verdict(enough))
}

func TestTheVerdictNamesTheGPUsThatFit(t *testing.T) {
	plan, r, _ := onSOP(t, "multi_similarity_baseline")
	small := gpumemory.Card{Name: "small", Limit: 3 << 30}
	large := gpumemory.Card{Name: "large", Limit: 80 << 30}
	require.NoError(t, plan.OnGPUs(r, 1, large))
	require.Equal(t, "It fits the GPUs (large).", plan.Verdict(Host{}))
	require.Empty(t, plan.FitCaveats())

	require.NoError(t, plan.OnGPUs(r, 1, small, large))
	require.Equal(t, "It fits some GPUs (large), but not others (small).", plan.Verdict(Host{}))
	require.Len(t, plan.FitCaveats(), 1)

	require.NoError(t, plan.OnGPUs(r, 1, small))
	require.Regexp(t, `^It does not fit the GPUs \(small\)\. To make it fit, add --set batch.micro=\d+\.$`, plan.Verdict(Host{}))
}

func TestSeveralNodesGetATableAndTheRemedyOfTheUsualLink(t *testing.T) {
	plan, r, loading := onSOP(t, "multi_similarity_baseline", "batch.shards=4")
	for _, nccl := range []bool{false, true} {
		at := Layout{Nodes: 2, Workers: 1, GPUs: 2, NCCL: nccl}
		nodes, err := plan.OnNodes(r, at, loading, nil)
		require.NoError(t, err)
		require.NotContains(t, nodes.Caption(), "changes the result")
		for i := range nodes.Links {
			nodes.Links[i].Remedy = &Remedy{Flags: []string{"first", "second", "third"}[i], Busy: 99, ChangesResult: i == 0}
		}
		plan.Nodes = nodes
		plan.Time = plan.Estimate(r, at, loading).Duration()
		cells := nodes.Cells()
		require.Len(t, cells, 1+len(nodes.Links))
		require.Equal(t, []string{"third", "99"}, cells[3][3:])
		require.Contains(t, nodes.Caption(), "changes the result")
		if nccl {
			require.Regexp(t, `4 H100s at 400 Gbit/s, and .* on one node\. Using second helps most, and keeps the result\.$`, plan.Verdict(Host{}))
			require.NotContains(t, nodes.Caption(), "--transport nccl")
		} else {
			require.Regexp(t, `4 H100s at 100 Gbit/s, and .* on one node\. Using first helps most, and changes the result\.$`, plan.Verdict(Host{}))
			require.Contains(t, nodes.Caption(), "--transport nccl")
		}
	}
}

func TestTheCaptionSaysWhereOneNodeIsFaster(t *testing.T) {
	nodes := Nodes{Links: []Link{{Gbit: 100, Speed: 1}, {Gbit: 25, Speed: 0.9}, {Gbit: 10, Speed: 0.4}}}
	require.Contains(t, nodes.Caption(), "At 25 Gbit/s or less, one node is faster.")
	nodes.Links = nodes.Links[:1]
	require.NotContains(t, nodes.Caption(), "is faster")
}
