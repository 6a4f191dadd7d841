package trained

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/models/weights"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/recipe"
)

// A weight that is neither drawn nor loaded would silently start at zero.
func TestNoFileCanLackAnUndrawnWeight(t *testing.T) {
	for _, text := range []string{"arch: conv4, pool: gem", "arch: resnet18, head: linear", "arch: vit_s14, lora: 4, registers: 4, pool: class"} {
		r, err := recipe.Parse("r", []byte("{data: {size: 56}, mix: {level: none}, model: {pretrained: model.safetensors, "+text+"}}"), nil)
		require.NoError(t, err)
		n, err := r.NewNetwork()
		require.NoError(t, err)
		all := weights.Tensors(n, make([]float32, n.NumParams()), make([]float32, n.NumBuffers()))
		undrawn := 0
		for i, p := range Undrawn(r, n).Params {
			if p.Start == n.Params[i].Start {
				continue
			}
			undrawn += p.Size
			others := slices.DeleteFunc(slices.Clone(all), func(t checkpoint.Tensor) bool { return t.Name == p.Name })
			_, err := weights.Apply(n, nil, nil, others)
			require.Error(t, err, p.Name)
		}
		require.Greater(t, undrawn, n.NumParams()/2, text)
		r.Model.Pretrained = ""
		require.Same(t, n, Undrawn(r, n), "without an initial model")
	}
}
