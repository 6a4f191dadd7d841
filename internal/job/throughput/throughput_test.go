package throughput

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/testenv"
)

func TestMain(m *testing.M) { os.Exit(testenv.Run(m)) }

// oneLeg is a step whose gradients are all complete at its end, so that nothing overlaps.
func oneLeg(gradients float64) Work {
	return Work{Shards: 32, Compute: 0.1, Wire: "exact", Legs: []Leg{{Gradients: gradients, Compute: 1, Launch: 1}}}
}

func fourNodes(gbit, cores float64) Cluster {
	return Cluster{Nodes: 4, Workers: 1, GPUs: 8, Cores: cores, Gbit: gbit}
}

// A long all-reduce takes as long as its slowest part: the link, the connections or the cores.
func TestTheSlowestPartBoundsAnAllReduce(t *testing.T) {
	const gradients = 1e9
	k, w := Measured(), oneLeg(gradients)
	ring := Cluster{Nodes: 4, Workers: 8, GPUs: 1, Cores: 1000, Gbit: 400}
	shared := Cluster{Nodes: 2, Workers: 2, GPUs: 8, Cores: 1000, Gbit: 400}
	for name, c := range map[string]struct {
		Cluster
		seconds float64
	}{
		"link":                        {fourNodes(1, 1000), gradients * 9 * 3 / 4 / (0.95e9 / 8)},
		"cores":                       {fourNodes(100, 1), gradients * k.AllReduce["exact"]},
		"a goroutine for each worker": {shared, gradients * k.AllReduce["exact"] * stripingFactor * sharingFactor / 2},
		"one connection":              {ring, gradients * 9 * 31 / 32 / connectionBandwidth},
	} {
		require.InEpsilon(t, w.Compute/c.seconds, k.Busy(w, c.Cluster), 0.04, name)
	}
}

func TestGPUsWithoutAShardOrWaitingForLaunchesAreNotBusy(t *testing.T) {
	k, c, w := Measured(), fourNodes(100, 48), oneLeg(1)
	w.Compute = 10
	require.InDelta(t, 1, k.Busy(w, c), 0.01)
	for shards, want := range map[int]float64{8: 0.25, 48: 0.75, 64: 1} {
		w.Shards = shards
		require.InDelta(t, want, k.Busy(w, c), 0.01, "%d shards", shards)
	}
	w.Shards = 64
	w.Launch = 4 * w.Compute
	require.InDelta(t, 0.25, k.Busy(w, c), 0.01)
}

func TestCoresAreThoseThatFillTheLink(t *testing.T) {
	k, w := Measured(), oneLeg(1e9)
	perValue := 9. * 3 / 4 / (0.95 * 25e9 / 8)
	require.InDelta(t, k.AllReduce["exact"]*stripingFactor/perValue, k.Cores(w, fourNodes(25, 0)), 1)
	require.Equal(t, 1, k.Cores(oneLeg(1), fourNodes(25, 0)))
}

func TestConnectionsFollowTheCores(t *testing.T) {
	k, w := Measured(), oneLeg(1e9)
	k.AllReduce = nil // only the connections bound it
	for cores, connections := range map[float64]float64{2: 3, 4: 6, 48: 12} {
		require.InEpsilon(t, 1e9*9*3/4/connections/connectionBandwidth, k.Seconds(w, fourNodes(400, cores)), 0.25, "%v cores", cores)
	}
}

func TestTheLoaderSharesTheCoresWithTheAllReduce(t *testing.T) {
	k, w := Measured(), oneLeg(1e9)
	c := fourNodes(100, 16)
	require.InEpsilon(t, k.Seconds(w, c), k.Loaded(w, c, 0), 1e-6)
	allReduce := 1e9 * k.AllReduce["exact"] * stripingFactor
	require.InEpsilon(t, 2*allReduce/c.Cores, k.Loaded(w, c, 4*allReduce), 0.1, "each takes half of them")
	c.Nodes = 1
	require.InEpsilon(t, 100/c.Cores, k.Loaded(w, c, 100), 1e-9)
}

func TestKernelsAreSlowerOnlyBesideASum(t *testing.T) {
	require.InDelta(t, 1+2/0.85, besideSums(1, 2, 0, 9), 1e-9, "throughout")
	require.InDelta(t, 3.15, besideSums(1, 2, 0, 2), 1e-9, "for a second")
	require.InDelta(t, 2+1/0.85, besideSums(1, 2, 2, 9), 1e-9, "for the second half")
	require.InDelta(t, 3, besideSums(1, 2, 0, 1), 1e-9, "before")
	require.InDelta(t, 3, besideSums(1, 2, 4, 9), 1e-9, "after")
}
