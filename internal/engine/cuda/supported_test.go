package cuda

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/model"
)

func TestComputes(t *testing.T) {
	for spec, want := range map[model.Spec]bool{
		{Arch: "resnet18", Side: 64, Dim: 8}:                      true,
		{Arch: "resnet18", Side: 64, Dim: 8, Pool: "gem"}:         false,
		{Arch: "resnet18", Side: 64, Dim: 8, Head: "norm_linear"}: false,
		{Arch: "vit4", Side: 64, Dim: 8}:                          false,
	} {
		n, err := model.Build(spec)
		require.NoError(t, err)
		assert.Equal(t, want, Computes(n), spec)
	}
}
