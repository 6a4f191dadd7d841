package launch

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/results/claim"
	"github.com/metrixml/metrix/recipe"
)

func TestAWorkerWeighsAsMuchAsItsGPUs(t *testing.T) {
	env := func() []string {
		r := &Run{Settings: Settings{GPUsPerWorker: 3}, Recipe: recipe.Default()}
		return newWorkers(r, new(Cluster), share{count: 1}, nil).env
	}
	require.Contains(t, env(), "METRIX_WEIGHT=3")
	t.Setenv(envWeight, "0.5")
	require.NotContains(t, env(), "METRIX_WEIGHT=3", "the user's weight stands")
}

func TestUnequalNodesLeaveNoGPUIdle(t *testing.T) {
	tasks := []claim.Holder{{Workers: 1, GPUs: 1, Devices: 1}, {Workers: 1, GPUs: 3, Devices: 3}}
	require.NotEqual(t, event.Warning, inventory(tasks).Kind)
	tasks[1].Devices = 2
	require.Contains(t, inventory(tasks).Text, "1 GPU(s) stay idle")
}

func TestWorkersAreInsecureOnlyIfTheRunIs(t *testing.T) {
	r := &Run{Recipe: recipe.Default()}
	require.NotContains(t, newWorkers(r, new(Cluster), share{count: 1}, nil).args, "--insecure")
	require.NotEmpty(t, r.NATSOptions())
	r.Insecure = true
	require.Contains(t, newWorkers(r, new(Cluster), share{count: 1}, nil).args, "--insecure")
	require.Empty(t, r.NATSOptions())
}
