package allreduce

import "testing"

// Numbers that are rounded for sending end up the same on all ranks, including their owner, for any world size.
func TestAllGatherRounded(t *testing.T) {
	want := input(99, 1000)
	RoundBFloat16(want)
	for world := 1; world <= 3; world++ {
		x, parts := scattered(input(99, 1000), evenParts(1000, world))
		requireNone(t, together(rings(t, world, openMemory), func(rank int, r *Ring) error {
			return r.AllGatherAs(t.Context(), 12, "gradients", x[rank], parts, BFloat16)
		}))
		for rank := range x {
			requireSame(t, want, x[rank], "rank %d of %d", rank, world)
		}
	}
}
