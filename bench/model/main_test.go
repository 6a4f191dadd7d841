package main

import (
	"math"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/job/throughput"
	"github.com/metrixml/metrix/internal/testenv"
)

func TestMain(m *testing.M) { os.Exit(testenv.Run(m)) }

func TestTheDocumentsHaveEachEstimateOfTheModelOnce(t *testing.T) {
	performance, err := os.ReadFile("../../docs/reference/performance.md")
	require.NoError(t, err)
	readme, err := os.ReadFile("README.md")
	require.NoError(t, err)
	for _, print := range tables() {
		var table strings.Builder
		print(&table)
		require.Equal(t, 1, strings.Count(string(performance)+string(readme), table.String()), "go run ./bench/model prints this table:\n%s", table.String())
	}
}

// With the costs that were measured for release 27e6690d, the model gives that release's estimates. So a better figure in the manual comes
// from a measured cost, and not from a changed assumption.
func TestTheAssumptionsStay(t *testing.T) {
	released := throughput.Costs{
		AllReduce: map[string]float64{"exact": 20.1e-9, "short": 15.4e-9, "byte": 12e-9}, Packing: 1.4e-9,
		Exposed: 18e-3 / 8, Serial: 2.5e-3, SerialPerProxy: 1.38e-9, UploadedGradients: 32, LateSums: math.Inf(1), LateMessages: 2,
	}
	for _, c := range []struct {
		network
		wire string
		want [3]float64 // busy time in percent at 100, 25 and 10 Gbit/s
	}{
		{resNet(), "exact", [...]float64{67, 34, 16}},
		{resNet(), "byte", [...]float64{66, 61, 42}},
		{proxyAnchor(), "byte", [...]float64{49, 42, 27}},
		{vitL(), "exact", [...]float64{50, 17, 7}},
		{vitL(), "byte", [...]float64{77, 55, 27}},
	} {
		c.Launch = 147e-3 / 8
		for i, gbit := range []float64{100, 25, 10} {
			require.InDelta(t, c.want[i], 100*released.Busy(c.workOn(c.wire, 4, 1), cluster(4, gbit)), 0.5, "%s, %s, %v Gbit/s", c.name, c.wire, gbit)
		}
	}
}

func TestASecondNodeSpeedsUpTheRecipeOfTheREADME(t *testing.T) {
	require.GreaterOrEqual(t, smallShards().speedUp(2, 100), 1.2)
}

func TestNCCLKeepsTheGPUsBusyWithFewCores(t *testing.T) {
	require.GreaterOrEqual(t, resNet().busyOnFabric(3200, 8, true), 88.0)
	require.GreaterOrEqual(t, vitL().busyOnFabric(3200, 8, true), 95.0)
	require.Less(t, resNet().busyOnFabric(100, 8, true), resNet().busyOnFabric(100, cores, false), "it sends more bytes than the ring")
}
