package command

import (
	"context"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/message/output"
	"github.com/metrixml/metrix/internal/message/progress"
	"github.com/metrixml/metrix/retrieval"
)

func TestTheRecallIsPrintedBeforeTheClustering(t *testing.T) {
	rows := retrieval.Rows{Dim: 2, X: []float32{1, 0, 1, 0, 0, 1, 0, 1}, Labels: []int32{0, 0, 1, 1}}
	var out strings.Builder
	ctx := progress.With(t.Context(), func(s progress.Status) {
		if s.Finished() {
			out.WriteString(s.String() + "\n")
		}
	})
	o := evalOptions{nmi: true, recall: []int{1}}
	s, err := o.measure(ctx, searchInput{queries: rows, gallery: rows, all: rows, seed: 1})
	require.NoError(t, err)
	require.NoError(t, s.showRanking(output.Pipe(&out), nil))
	require.Regexp(t, `(?s)R@1.*2 of 2 centroids drawn.*4 of 4 rows in k-means iteration 1 .*NMI 100.00%`, out.String())

	out.Reset()
	s.computeNMI = func() (float64, error) { return 0, context.Canceled }
	require.ErrorIs(t, s.finishForJSON(&out), context.Canceled)
	require.Contains(t, out.String(), "R@1 100.0")
}
