package evaluate

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/message/progress"
	"github.com/metrixml/metrix/recipe"
	"github.com/metrixml/metrix/retrieval"
)

// Images of two splits that have the same index are different images: the nearest training row may be of that index.
func TestUtilisationTakesEveryTrainingImage(t *testing.T) {
	r, err := recipe.Load("../../../recipes/demo.yaml")
	require.NoError(t, err)
	rows := retrieval.Rows{X: []float32{1, 0, 0, 1, -1, 0, 0, -1}, Dim: 2, Labels: []int32{0, 0, 1, 1}, IDs: []int64{0, 1, 2, 3}}
	g, err := Geometry(t.Context(), rows, rows, r, 1)
	require.NoError(t, err)
	require.Zero(t, g.Utilisation)
}

func TestGeometryShowsProgress(t *testing.T) {
	r, err := recipe.Load("../../../recipes/demo.yaml")
	require.NoError(t, err)
	rows := retrieval.Rows{X: []float32{1, 0, 0, 1, -1, 0, 0, -1}, Dim: 2, Labels: []int32{0, 0, 1, 1}}
	var shown []progress.Status
	_, err = Geometry(progress.With(t.Context(), func(s progress.Status) { shown = append(shown, s) }), rows, rows, r, 1)
	require.NoError(t, err)
	require.Equal(t, 4, shown[0].Done)
	require.True(t, shown[len(shown)-1].Finished())
}

// A row of zeros stands for a broken image: it asks nothing, and is no right answer.
func TestRowsOfZerosHaveNoClass(t *testing.T) {
	split := &dataset.Split{Classes: []string{"a", "b"}, Images: []dataset.Image{{Class: 0}, {Class: 0}, {Class: 0}, {Class: 1}, {Class: 1}}}
	rows := RowsOf(split, 2)
	copy(rows.X, []float32{1, 0, 1, 0, 0, 0, 0, 0, 0, 1})
	queries, gallery := Queries(split, rows)
	results, err := retrieval.Evaluate(t.Context(), queries, gallery, 0, queries.Len(), retrieval.Options{Threads: 1})
	require.NoError(t, err)
	m := retrieval.Summarize(results, []int{1})
	require.Equal(t, 2, m.Queries)
	require.Equal(t, split.Labels(), rows.Labels)
}
