package serve

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/embeddings/vectors"
)

func TestFiltersFindTheFieldsOfAnObject(t *testing.T) {
	set := &vectors.Set{}
	set.Dim = 1
	for _, cells := range []map[string]string{
		{"details": `{"colour": "red", "size": {"eu": 41.0}}`},
		{"details": `{"colour": ["blue", "red"]}`},
		{"details": `["{\"colour\": \"blue\"}","{\"heel\": 3}"]`},
		{"details.colour": "red"},
		{"details": "{"},
	} {
		set.Append(vectors.Row{Columns: cells})
		set.X = append(set.X, 1)
	}
	x := NewIndex(set, "")
	for filter, want := range map[string][]int32{"details.colour=red": {0, 1, 3}, "details.size.eu=41": {0}, "details.heel=3": {2}} {
		p, err := x.plan(Query{Filters: []string{filter}})
		require.NoError(t, err)
		require.Equal(t, want, p.matchingRows(), filter)
	}
	_, err := x.plan(Query{GroupBy: "details.sole"})
	require.ErrorContains(t, err, "no column")
}
