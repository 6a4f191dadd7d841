package xla

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/model"
)

func TestArgumentsThatCannotWorkAreRefused(t *testing.T) {
	_, err := new(Plugin).OpenSeveral(engine.F32)
	assert.ErrorContains(t, err, "no device is named")
	_, err = new(Plugin).OpenEach("f16", 0)
	assert.ErrorContains(t, err, `no precision "f16"`)

	network, err := model.Build(model.Spec{Arch: "conv4", Side: 16, Dim: 4, Width: 8})
	require.NoError(t, err)
	_, devices := newIdle(t, 2, 1, engine.F32, 4)
	for want, c := range map[string]engine.Config{
		"Network is nil": {Blocks: engine.NewBlocks(network, 0), Training: new(engine.Training)},
		"Blocks is nil":  {Network: network, Training: new(engine.Training)},
	} {
		_, err = devices.Open(c)
		assert.ErrorContains(t, err, want)
	}
}
