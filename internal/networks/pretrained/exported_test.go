package pretrained

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTheKeyOfAnExport(t *testing.T) {
	e, err := parseExport([]byte(`{"architecture": "resnet18"}`))
	require.NoError(t, err)
	require.Nil(t, e)
	_, err = parseExport([]byte(`{"metrix": {"format": 2, "recipe": 1}}`))
	require.ErrorContains(t, err, "a newer metrix")
	_, err = parseExport([]byte(`{"metrix": {"format": 1, "recipe": "modle: {}"}}`))
	require.ErrorContains(t, err, "export the run again")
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
