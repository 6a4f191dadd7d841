package step_test

import (
	"math"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/engine/gorgonia"
	"github.com/metrixml/metrix/model"
)

func deviation(values []float32) (root float64) {
	for _, x := range values {
		root = math.Hypot(root, float64(x))
	}
	return root / math.Sqrt(float64(len(values)))
}

// A transformer's head is otherwise made orthonormal, with a deviation of 1 / sqrt(256).
func TestTheHeadAndTheProxiesStartAtTheScaleOfTheRecipe(t *testing.T) {
	r, err := resolve("model.arch=vit4 model.norm=layer model.dim=256 model.head_init=uniform loss.form=proxy_nca loss.proxy_std=0.125")
	require.NoError(t, err)
	state, err := workersOf(t, r, gorgonia.New(), 3)[0].State()
	require.NoError(t, err)
	require.InEpsilon(t, 0.125, deviation(state.Proxies), 0.05)
	n, err := r.NewNetwork()
	require.NoError(t, err)
	head := n.Params[slices.IndexFunc(n.Params, func(p model.Param) bool { return p.Name == "embedding.weight" })]
	require.InEpsilon(t, 1/math.Sqrt(3*8), deviation(head.Slice(state.Params)), 0.05)
}
