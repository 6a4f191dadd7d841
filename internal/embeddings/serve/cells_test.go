package serve

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/embeddings/vectors"
	"github.com/metrixml/metrix/internal/eval/evaluate"
)

func TestFilterFindsEachLineOfARow(t *testing.T) {
	set := catalogue(3, 4, 2, 8)
	set.Columns = map[string][]string{
		"size":  {`["41","42"]`, "42", `["42","43","44"]`},
		"stock": {`["yes","no"]`, "yes", "yes"},
		"tags":  {`["red", "wool"]`, "[7, 8]", "[]"},
	}
	x := NewIndex(set, evaluate.Nearest)
	for filters, want := range map[string][]int32{
		"size=41":                   {0},
		"size=42":                   {0, 1, 2},
		"size=4":                    {},
		`size=["41","42"]`:          {0},
		`size=["41","42"] stock=no`: {0},
		"size=42 stock=yes":         {1, 2},
		"size=41 tags=wool":         {0},
		"tags=8":                    {1},
		"size=42 stock=no":          {0},
		"size=41 size=42 stock=yes": {0, 1, 2},
	} {
		p, err := x.plan(Query{Filters: strings.Fields(filters)})
		require.NoError(t, err)
		require.Equal(t, want, p.matchingRows(), filters)
	}
	fields := x.pageFields()
	require.Equal(t, []string{"41", "42", "43", "44"}, fields[len(fields)-3].Choices)
}

// A placeholder photograph can be shared by thousands of lines.
func TestManyShortValuesAreNoLongCell(t *testing.T) {
	set := catalogue(1, 4, 2, 8)
	set.Columns = map[string][]string{
		"sku":  {`["1"` + strings.Repeat(`,"2"`, vectors.MaxCell) + `]`},
		"text": {`["1","` + strings.Repeat("x", vectors.MaxCell+1) + `"]`},
	}
	require.Equal(t, []string{"text"}, vectors.DropLongColumns(&set.Table))
}
