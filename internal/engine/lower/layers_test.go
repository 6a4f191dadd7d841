package lower

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/model"
)

func TestCheckNamesTheLayer(t *testing.T) {
	for want, l := range map[string]model.Layer{
		"layer own is external": &model.External{Name: "own", Out: model.Shape{C: 1, H: 1, W: 1}},
		"layer huge":            &model.MaxPool{Name: "huge", Kernel: 16, Stride: 16},
	} {
		m, err := model.Assemble("odd", model.Shape{C: 1, H: 16, W: 16}, []model.Layer{l}, nil)
		require.NoError(t, err)
		assert.ErrorContains(t, Check(m), want)
		assert.ErrorContains(t, check([]model.Layer{&model.Residual{Main: []model.Layer{l}}}), want)
	}
}
