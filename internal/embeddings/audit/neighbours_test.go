package audit

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/embeddings/vectors"
	"github.com/metrixml/metrix/internal/numeric/random"
	"github.com/metrixml/metrix/retrieval"
)

// Vectors without clusters are the worst case of an inverted file. Each odd one is the one before it with noise, at a cosine of 0.98.
func TestTheInvertedFileFindsNearDuplicates(t *testing.T) {
	const n, dim = 6000, 128
	set, r := &vectors.Set{Dim: dim, Table: vectors.Table{Paths: make([]string, n)}}, random.Of(1, random.Test)
	x := make([]float32, dim)
	for i := range n {
		for k := range x {
			if noise := float32(r.Norm()); i%2 == 0 {
				x[k] = noise
			} else {
				x[k] += 0.2 * noise
			}
		}
		set.X = append(set.X, unit(x)...)
	}
	a := &Audit{set: set, threads: 2}
	near, err := a.neighbours(t.Context(), copyNeighbours, false)
	require.NoError(t, err)
	found := 0
	for i, list := range near {
		require.Len(t, list, copyNeighbours)
		require.False(t, slices.ContainsFunc(list[1:], func(x retrieval.Neighbor) bool { return x == list[0] || int(x.Index) == i }))
		if int(list[0].Index) == i^1 {
			found++
		}
	}
	t.Logf("found %d of %d", found, n)
	require.Greater(t, found, n*99/100)

	blocks, err := a.cells(t.Context(), retrieval.Rows{X: set.X, Dim: dim}, a.equals())
	require.NoError(t, err)
	comparisons := 0
	for _, b := range blocks {
		comparisons += len(b.queries) * len(b.cell)
	}
	require.Less(t, comparisons, n*n/20)
}

func TestPlaceholdersFillNoCell(t *testing.T) {
	const n, dim = 3000, 32
	set, r := &vectors.Set{Dim: dim, Table: vectors.Table{Paths: make([]string, n)}}, random.Of(1, random.Test)
	for i := range n {
		x := make([]float32, dim)
		for k := range x {
			x[k] = 1
			if i%2 == 1 {
				x[k] = float32(r.Norm())
			}
		}
		set.X = append(set.X, unit(x)...)
	}
	a := &Audit{set: set, threads: 2}
	blocks, err := a.cells(t.Context(), retrieval.Rows{X: set.X, Dim: dim}, a.equals())
	require.NoError(t, err)
	for _, b := range blocks {
		require.Less(t, len(b.cell), n/10)
	}
	near, err := a.neighbours(t.Context(), copyNeighbours, false)
	require.NoError(t, err)
	exact, err := a.neighbours(t.Context(), copyNeighbours, true)
	require.NoError(t, err)
	for i := 0; i < n; i += 2 {
		require.Len(t, near[i], copyNeighbours)
		for k, want := range exact[i] {
			require.Equal(t, want.Index, near[i][k].Index)
		}
	}
}
