package retrieval

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/numeric/random"
)

func TestSearchEqualsBruteForce(t *testing.T) {
	for trial := range uint64(40) {
		r := random.Of(trial, random.Test, 8)
		n, dim := 1+r.IntN(90), 1+r.IntN(6)
		set := coarse(r, n, dim, 3)
		gallery := coarse(r, r.IntN(70), dim, 3)
		set.Labels, gallery.Labels = nil, nil // not needed
		k := 1 + r.IntN(100)
		lo := r.IntN(n)
		opt := Options{Threads: 3, galleryBlock: 1 + r.IntN(40)}
		for _, against := range []Rows{set, gallery} {
			got, err := Search(context.Background(), set, against, lo, n, k, opt)
			require.NoError(t, err)
			require.Len(t, got, n-lo)
			for i, neighbors := range got {
				want := ranked(set, against, lo+i)
				want = want[:min(k, len(want))]
				require.Len(t, neighbors, len(want))
				for at := range want {
					require.Equal(t, want[at], neighbors[at], "trial %d, query %d, rank %d", trial, lo+i, at+1)
				}
			}
		}
	}
}

// Few rows are gathered and many are filtered.
func TestSearchAmongEqualsASearchInACopy(t *testing.T) {
	r := random.Of(1, random.Test)
	queries, gallery := coarse(r, 20, 5, 3), coarse(r, 300, 5, 3)
	for _, share := range []float64{0, 0.1, 0.8, 1} {
		var rows []int32
		for i := range int32(gallery.Len()) {
			if r.Float64() < share {
				rows = append(rows, i)
			}
		}
		opt := Options{Threads: 7, galleryBlock: 11}
		want, err := Search(t.Context(), queries, gallery.Select(rows), 0, queries.Len(), 9, opt)
		require.NoError(t, err)
		for _, list := range want {
			for i, n := range list {
				list[i].Index = rows[n.Index]
			}
		}
		got, err := SearchAmong(t.Context(), queries, gallery, rows, 9, opt)
		require.NoError(t, err)
		require.Equal(t, want, got, share)
	}
}
