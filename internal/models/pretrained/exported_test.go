package pretrained

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/storage/checkpoint"
)

func TestTheKeyOfAnExport(t *testing.T) {
	e, err := parseExport([]byte(`{"architecture": "resnet18"}`))
	require.NoError(t, err)
	require.Nil(t, e)
	_, err = parseExport([]byte(`{"metrix": {"format": 3, "recipe": 1}}`))
	require.ErrorContains(t, err, "a newer metrix")
	_, err = parseExport([]byte(`{"metrix": {"format": 1, "recipe": "modle: {}"}}`))
	require.ErrorContains(t, err, "export the run again")
}

func TestAFoldedIdentityIsUndoneExactly(t *testing.T) {
	original := []float32{1e-12, 2, 3, -0.3}
	head := checkpoint.Tensor{Name: headWeight, Shape: []int{2, 2}, Data: slices.Clone(original)}
	var e Export
	e.FoldIdentity(head.Data, 2)
	require.InDeltaSlice(t, []float32{1, 2, 3, 0.7}, head.Data, 1e-7)
	require.NoError(t, e.unfoldIdentity([]checkpoint.Tensor{head}))
	require.Equal(t, original, head.Data)

	e.FoldIdentity(head.Data, 2)
	head.Data[3] = 5
	require.NoError(t, e.unfoldIdentity([]checkpoint.Tensor{head}))
	require.Equal(t, []float32{1e-12, 2, 3, 4}, head.Data, "what another program has trained counts")

	head.Shape = []int{1, 4}
	require.ErrorContains(t, e.unfoldIdentity([]checkpoint.Tensor{head}), "export the run again")
}

func FuzzExport(f *testing.F) {
	f.Add(`{"metrix": {"format": 1, "recipe": "{name: a, model: {arch: vit4}, data: {size: 32}}", "threshold": 0.5, "converted": ["head.weight"]}}`)
	f.Add(`{"metrix": null}`)
	f.Fuzz(func(t *testing.T, config string) {
		if e, err := parseExport([]byte(config)); e != nil {
			require.NoError(t, err)
			require.NotNil(t, e.recipe)
		}
	})
}
