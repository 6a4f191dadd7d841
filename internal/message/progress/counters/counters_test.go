package counters

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"

	"github.com/metrixml/metrix/internal/message/progress"
	"github.com/metrixml/metrix/internal/testenv"
)

func TestMain(m *testing.M) { os.Exit(testenv.Run(m)) }

func TestCountersBeginAtZeroAndCountOnlyWhatAdvances(t *testing.T) {
	reader := metric.NewManualReader()
	otel.SetMeterProvider(metric.NewMeterProvider(metric.WithReader(reader)))
	values := func() map[string]int64 {
		var all metricdata.ResourceMetrics
		require.NoError(t, reader.Collect(t.Context(), &all))
		got := map[string]int64{}
		for _, m := range all.ScopeMetrics[0].Metrics {
			got[m.Name] = m.Data.(metricdata.Sum[int64]).DataPoints[0].Value
		}
		return got
	}
	earlier := progress.Advances() // advances that this process has already counted, if the test is repeated
	_, err := New()
	require.NoError(t, err)
	require.Equal(t, map[string]int64{"metrix.steps": 0, "metrix.images": 0, "metrix.generations": 0, "metrix.ring.sent": 0, "metrix.progress": earlier}, values())

	_, err = New() // a worker calls New again after its process has done so
	require.NoError(t, err)
	add := progress.Begin(t.Context(), "images that nobody watches", 10)
	scan := progress.LoggedGrowing("folders")
	for i, test := range []struct {
		work func()
		want int64
	}{
		{func() { add(0) }, 0},
		{func() { add(3) }, 1},
		{func() { scan.Add(0, 5) }, 1},
		{func() { scan.Add(1, 0) }, 2},
		{progress.Advance, 3},
	} {
		test.work()
		require.Equal(t, earlier+test.want, values()["metrix.progress"], "work %d", i)
	}
}
