package recipe

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTheBackboneRateFollowsTheScaleOfItsWeights(t *testing.T) {
	const tunedByFile = "\noptimizer: {lr: 1e-3, trunk_lr_scale: 1}"
	for _, c := range []struct {
		scale float64
		text  string
		set   []string
		want  float64
	}{
		{0, "", nil, 1e-4},
		{0.033, "", nil, 1e-4},
		{0.11, "", nil, 4e-4},
		{0.25, "", nil, 1e-3},
		{7, "", nil, 1e-3},
		{0.25, "", []string{"optimizer.name=sgd"}, 1e-4},
		{0.25, "", []string{"model.arch=convnext_tiny"}, 1e-4},
		{0.25, "", []string{"optimizer.trunk_lr_scale=0.2"}, 2e-4},
		{0.25, "", []string{"batch.classes=256"}, 4e-3},
		{0.25, tunedByFile, []string{"batch.classes=256"}, 4e-3},
		{0.033, tunedByFile, []string{"batch.classes=256"}, 1e-3},
	} {
		r, err := ParseWith(func(*Recipe, func(string) bool) (Completion, error) {
			return Completion{WeightScale: func(Model) float64 { return c.scale }}, nil
		}, "r.yaml", []byte("model: {arch: resnet18, pretrained: any}"+c.text), c.set)
		require.NoError(t, err)
		require.InEpsilon(t, c.want, r.NewSchedule().Base*r.Optimizer.BackboneLRScale, 1e-3, "%+v", c)
	}
}
