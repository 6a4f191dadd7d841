package evaluate

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/testenv"
	"github.com/metrixml/metrix/recipe"
	"github.com/metrixml/metrix/retrieval"
)

func TestTheSampleOfQueriesDependsOnTheSeed(t *testing.T) {
	testenv.DependsOnEachKey(t, "seed", func(k map[string]int) any { return SampleQueries(uint64(k["seed"]), 100, 20) })
}

func TestTheMixesOfTheGeometryDependOnEachOfTheirKeys(t *testing.T) {
	// Rows 0 to 2 are equal, so only their draws tell their mixes apart.
	rows := retrieval.Rows{X: []float32{1, 0, 1, 0, 1, 0, 0, 1}, Dim: 2, Labels: []int32{0, 0, 0, 1}}
	testenv.DependsOnEachKey(t, "seed row stream", func(k map[string]int) any {
		r, err := recipe.Parse("r", fmt.Appendf(nil, "seed: %d", k["seed"]), nil)
		require.NoError(t, err)
		return mixEach(rows, r, uint64(k["stream"])).Lambda[k["row"]]
	})
}
