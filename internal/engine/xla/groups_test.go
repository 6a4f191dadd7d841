package xla

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/optim"
)

func TestGroupsAreFoundFromTheirBounds(t *testing.T) {
	const tile, frozen = 1 << tileBits, 7
	var groups []optim.Group
	var want []int32
	at := 0
	for i, size := range []int{1, 1, tile - 2, tile, 3*tile - 1, 1, 1, 5, tile + 1} { // each with a frozen group behind it
		groups = append(groups, optim.Group{Lo: at, Hi: at + size, LRScale: 1}, optim.Group{Lo: at + size, Hi: at + size + frozen})
		want = append(want, slices.Repeat([]int32{int32(i)}, size)...)
		at += size + frozen
	}
	c := available(t, engine.F32).(*device).client
	r := &replica{gradients: &gradients{client: c, training: &engine.Training{Groups: groups}}, trainedParts: packing{{Hi: len(want)}}}
	require.NoError(t, r.indexGroups())
	v := newInvocation(c)
	results, err := v.run(r.groups.groupOfEachWeight(v.builder, r.groups.argument(v), engine.Part{Lo: 1, Hi: len(want)}))
	require.NoError(t, err)
	defer c.free(r.groups.table, results[0])
	got := make([]int32, len(want)-1)
	require.NoError(t, download(c, got, results[0]))
	require.Equal(t, want[1:], got)
}
