package headsearch

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/numeric/random"
)

// Features that span three directions keep their dot products in three dimensions, through a head that is not the identity.
func TestTheProjectionKeepsTheSubspaceOfTheImages(t *testing.T) {
	t.Run("even", func(t *testing.T) { testProjection(t, 12) })
	t.Run("odd", func(t *testing.T) { testProjection(t, 13) })
}

func testProjection(t *testing.T, dim int) {
	const rank, images = 3, 40
	draw := random.Of(1, random.Init)
	normal := func(n int, scale float64) []float32 {
		x := make([]float32, n)
		for i := range x {
			x[i] = float32(scale * draw.Norm())
		}
		return x
	}
	basis, weights := normal(rank*dim, 1), normal(images*rank, 1)
	x := make([]float32, images*dim)
	for i := range x {
		for k := range rank {
			x[i] += weights[i/dim*rank+k] * basis[k*dim+i%dim]
		}
	}
	residual := append(normal(dim*dim, 0.2), make([]float32, dim)...)
	full, err := fromResidual(residual, dim).Apply(t.Context(), x, dim)
	require.NoError(t, err)
	short, err := Shorten(t.Context(), residual, nil, full, rank, dim)
	require.NoError(t, err)
	require.Len(t, short, rank*dim+rank)
	for i := 1; i < images; i++ {
		got := 0.0
		for k := range rank {
			got += dot(short[k*dim:][:dim], x[:dim]) * dot(short[k*dim:][:dim], x[i*dim:])
		}
		require.InDelta(t, dot(full[:dim], full[i*dim:]), got, 1e-3)
	}
}
