package recipe

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestWhichSearchesTryInnerBlocks(t *testing.T) {
	for _, c := range []struct{ arch, other, want string }{
		{"vit_s14", "seed=1", "auto"}, {"resnet50", "seed=1", "auto"}, {"convnext_tiny", "seed=1", "no"},
		{"conv4", "seed=1", "no"}, {"resnet50", "engine.name=cuda", "no"}, {"resnet50", "model.search=none", "no"},
	} {
		r, _, _, err := Resolve("features", []string{"model.arch=" + c.arch, c.other}, Facts{})
		require.NoError(t, err, c)
		require.Equal(t, c.want, r.Model.InnerBlocks, c)
	}
}
