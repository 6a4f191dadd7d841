package enginetest

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/model"
)

// With AVX-512, oneDNN's own weight gradient is wrong for these maps.
func TestOneDNNWithALinearLayerOverALargeMap(t *testing.T) {
	e := onOneDNN(t, engine.F32)
	for _, image := range []model.Shape{{C: 3, H: 16, W: 14}, {C: 3, H: 17, W: 19}} {
		backbone := []model.Layer{&model.Conv{Name: "stem", In: 3, Out: 16, Kernel: 1, Stride: 1}}
		head := []model.Layer{&model.Linear{Name: "embedding", In: 16 * image.H * image.W, Out: 8, Bias: true}, &model.L2Norm{}}
		m, err := model.Assemble("large map", image, backbone, head)
		require.NoError(t, err)
		testReference(t, e, m, tolerance{Output: 1e-4, Gradient: 1e-3})
	}
}
