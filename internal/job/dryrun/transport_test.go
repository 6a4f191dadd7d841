package dryrun

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/engine/gpumemory"
	"github.com/metrixml/metrix/internal/message/output"
)

func TestTheDryRunAdvisesTheFasterTransport(t *testing.T) {
	said := func(at Layout, set ...string) string {
		plan, r, loading := onSOP(t, "multi_similarity_metrix_embed", append(set, "batch.classes=416", "batch.shards=32")...)
		nodes, err := plan.OnNodes(r, at, loading, nil)
		require.NoError(t, err)
		return fmt.Sprint(nodes.Fields())
	}
	four := Layout{Nodes: 4, Workers: 1, GPUs: 8, Cores: 96}
	require.Contains(t, said(four), "at 3200 Gbit/s, --transport nccl is faster")
	require.Contains(t, said(four), "at 100 Gbit/s, keep the default")
	require.NotContains(t, said(four, "train.wire=byte"), "InfiniBand")

	four.NCCL = true
	require.NotContains(t, said(four), "and not NCCL")
	require.Contains(t, said(four, "train.wire=byte"), "and not NCCL: train.wire is not exact")
}

// With NCCL, a node of eight GPUs among four sends 2 x 31/32 of each sum.
func TestTheTrafficFollowsTheTransport(t *testing.T) {
	plan := func(asks bool, set ...string) (*Plan, string) {
		d, r := planOnSOP(t, "sop/metrix_32gpu", append(set, "workers=4", "engine.precision=bf16")...)
		d.AsksForNCCL = asks
		require.NoError(t, d.OnGPUs(r, 8))
		var text strings.Builder
		require.NoError(t, output.Pipe(&text).Show(d.Report(Host{}, output.ScriptTerms)...))
		return d, text.String()
	}
	ring, text := plan(false)
	require.NotContains(t, text, "from GPU to GPU")
	require.InEpsilon(t, 9*ring.Parameters, ring.Sent[0].Bytes, 0.01)

	nccl, text := plan(true)
	require.Contains(t, text, "in a step, from GPU to GPU: gradients")
	require.InEpsilon(t, 15.5*float64(nccl.Parameters), nccl.Sent[0].Bytes, 0.01)
	require.EqualValues(t, 2*(4+8)*4000*512*31/32, nccl.Sent[1].Bytes)

	ring, _ = plan(false, "train.wire=byte")
	declined, text := plan(true, "train.wire=byte")
	require.Equal(t, ring.Sent, declined.Sent)
	require.NotContains(t, text, "from GPU to GPU")
}

// Each worker has one GPU and one shard, so only NCCL needs eight bytes of every gradient. Cards grow in steps of 128 MiB.
func TestThePlanTakesTheRingOnCardsWithoutRoomForNCCL(t *testing.T) {
	d, r := planOnSOP(t, "sop/vit_l14_8gpu", "engine.precision=bf16", "batch.gpus=0", "batch.micro=0", "batch.classes=4", "batch.images=2",
		"batch.shards=4", "loss.shards=0", "workers=4", "train.wire=exact")
	n, err := r.NewNetwork()
	require.NoError(t, err)
	run := d.workOfBusiestGPU(r, n, 1)
	var reasons []string
	for limit := int64(2 << 30); limit < 20<<30; limit += 128 << 20 {
		if _, fits := run.Within(limit); fits {
			reasons = append(reasons, d.whyNoNCCLOnCard(r, n, run, gpumemory.Card{Limit: limit}))
		}
	}
	require.Equal(t, []string{gpumemory.NoRoomForFabric, ""}, slices.Compact(reasons))
}
