package allreduce

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestThePoolReusesBuffersOnlyForFullChunks(t *testing.T) {
	const size = 1024
	p := &pool{maxSpare: 1, size: size}
	kept := p.take(size)
	p.keep(kept)
	p.keep(make([]byte, size))
	require.Len(t, p.spare, 1)
	for _, n := range []int{size/16 - 1, size + 1} {
		require.Len(t, p.take(n), n)
		require.Len(t, p.spare, 1, "%d bytes are no chunk", n)
	}
	require.Same(t, &kept[0], &p.take(size / 8)[0])
	require.Empty(t, p.spare)
}
