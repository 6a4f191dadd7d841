package xla

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/engine/mixpool"
	"github.com/metrixml/metrix/metrix"
)

func TestEveryLossThatIsPlannedForGPUsHasAProgram(t *testing.T) {
	for _, name := range metrix.Forms() {
		f, err := metrix.NewForm(name, nil)
		require.NoError(t, err)
		require.Equal(t, mixpool.HasProgram(f), formOf(f).formula != nil, name)
	}
}
