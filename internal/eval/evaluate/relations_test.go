package evaluate

import (
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/numeric/random"
	"github.com/metrixml/metrix/retrieval"
)

func TestBothTheCameraAndTheGroupHideAMatch(t *testing.T) {
	test := &dataset.Split{Classes: []string{"a", "b"}, QueryImages: 1, Images: []dataset.Image{
		{Path: "query", Camera: 1, Group: 1},
		{Path: "its camera", Camera: 1, Group: 2},
		{Path: "its group", Camera: 2, Group: 1},
		{Path: "another class", Class: 1, Camera: 1, Group: 3},
		{Path: "match", Camera: 2, Group: 2},
	}}
	firstHit := func() int32 {
		rows := RowsOf(test, 1)
		copy(rows.X, []float32{1, 0.9, 0.8, 0.7, 0.6})
		queries, gallery := Queries(test, rows)
		results, err := retrieval.Evaluate(t.Context(), queries.Select([]int32{0}), gallery, 0, 1, retrieval.Options{})
		require.NoError(t, err)
		return results[0].FirstHit
	}
	require.EqualValues(t, 2, firstHit())
	test.CamerasAlone = true
	require.EqualValues(t, 1, firstHit())
}

func TestAQueryIsPairedIfItFindsAnyImage(t *testing.T) {
	for seed := range uint64(300) {
		draw := random.Of(seed, random.Test)
		test := &dataset.Split{Classes: []string{"a"}, QueryImages: 4}
		for i := range 5 + draw.IntN(8) {
			test.Images = append(test.Images, dataset.Image{Path: strconv.Itoa(i), Camera: 1 + draw.IntN(1+int(seed%4)), Group: 1 + draw.IntN(3)})
		}
		pairs, relations := pairsWithin(test, func(int) int { return 0 }), RelationsOf(test)
		for q := range test.QueryImages {
			finds := false
			for g := test.QueryImages; g < len(test.Images); g++ {
				finds = finds || !relations.Hides(q, g)
			}
			require.Equal(t, finds, slices.ContainsFunc(pairs, func(pair [2]int) bool { return pair[0] == q }), seed)
		}
	}
}
