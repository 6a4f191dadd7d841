package headsearch

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/numeric/random"
	"github.com/metrixml/metrix/model"
)

// withInner appends three parts to the features of a search, which are a hundredth as large. Their noise is a multiple of their signal.
func withInner(s *Search, noise float64) *Search {
	var features []float32
	s.Inner = []int{dim / 2, dim, 2*dim - dim/2}
	for i, im := range s.Plan.Pool.Images {
		features = append(features, s.Features[i*dim:][:dim]...)
		centre, own := random.Of(3, random.Test, uint64(im.Class)), random.Of(4, random.Test, uint64(i))
		for range 3 * dim {
			features = append(features, float32((centre.Norm()+noise*own.Norm())/100))
		}
	}
	s.Features = features
	return s
}

// blurred is a search whose features all vary within a class.
func blurred(t *testing.T, deviation float64) *Search {
	s := noisy(t, 0.1)
	draw := random.Of(5, random.Test)
	for i := range s.Features {
		s.Features[i] += float32(deviation * draw.Norm())
	}
	return s
}

func TestValidationDecidesOnInnerBlocks(t *testing.T) {
	helped, err := withInner(blurred(t, 1), 0.2).Run(t.Context())
	require.NoError(t, err)
	require.True(t, helped.Candidates[2].InnerBlocks && helped.Candidates[2].Chosen)
	require.Greater(t, helped.Candidates[2].Known.RecallAt1, helped.Candidates[1].Known.RecallAt1+0.2)
	require.Len(t, helped.Final, dim*4*dim+dim)

	plain, err := blurred(t, 0.4).Run(t.Context())
	require.NoError(t, err)
	misled, err := withInner(blurred(t, 0.4), 100).Run(t.Context())
	require.NoError(t, err)
	require.Equal(t, plain.Final, misled.Final)

	s := withInner(blurred(t, 0.4), 100)
	s.OnlyInner = true
	forced, err := s.Run(t.Context())
	require.NoError(t, err)
	require.True(t, forced.Candidates[2].Chosen)
}

func TestInnerWidths(t *testing.T) {
	for arch, want := range map[string][]int{"vit4": {8, 8, 8}, "resnet18": {16, 32}, "resnet50": {64, 128}} {
		spec := model.Spec{Arch: arch, Side: 32, Width: 8, Dim: 4, Cut: model.AfterPooling}
		plain, err := model.Build(spec)
		require.NoError(t, err)
		require.Empty(t, InnerWidths(plain), arch)
		spec.InnerBlocks = true
		wide, err := model.Build(spec)
		require.NoError(t, err)
		require.Equal(t, want, InnerWidths(wide), arch)
	}
}

func gaussian(n int) []float32 {
	x, draw := make([]float32, n), random.Of(6, random.Test)
	for i := range x {
		x[i] = float32(draw.Norm())
	}
	return x
}

func TestTheRecursiveInverseFactorIsThatOfTheLoops(t *testing.T) {
	const n, rank, shift = 101, 40, 0.05
	a, x := &algebra{ctx: t.Context()}, gaussian(n*rank)
	s := a.products(x, x, rank)
	var exact []float64
	for _, v := range s {
		exact = append(exact, float64(v))
	}
	require.InDeltaSlice(t, []float32(whitener(exact, make([]float64, n), 1, shift)[:n*n]), a.inverseFactor(s, n, shift), 5e-3)
	require.NoError(t, a.err)
}

// The matrix has a lower rank than the subspace, as with few images.
func TestThePrincipalSubspaceIsOrthonormalAndHoldsTheData(t *testing.T) {
	const n, rank, size = 120, 20, 50
	a, x := &algebra{ctx: t.Context()}, gaussian(n*rank)
	axes := a.principalSubspace(a.products(x, x, rank), n, size)
	require.InDeltaSlice(t, []float32(identity(size)[:size*size]), a.products(axes, axes, n), 1e-5)
	for row := range slices.Chunk(transpose(x, rank), n) {
		projected := a.products(row, axes, n)
		require.InEpsilon(t, dot(row, row), dot(projected, projected), 1e-4)
	}
}
