package worker

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/recipe"
)

func TestACollapseIsASpreadThatHasShrunkOrStaysSmall(t *testing.T) {
	for name, c := range map[string]struct {
		spreads []float64
		settled bool
		want    []int // the steps that count as collapsed
	}{
		"healthy":                {[]float64{0.03, 0.03, 0.2, 0.6}, true, nil},
		"a very similar start":   {[]float64{2e-4, 1e-4, 1e-4, 1e-4, 5e-3, 0.1}, false, nil},
		"single batches":         {[]float64{0.4, 1e-4, 1e-4, 5e-3, 1e-4, 1e-4}, false, nil},
		"collapse and recovery":  {[]float64{0.4, 4e-4, 1e-4, 1e-4, 2e-3, 0.1, 1e-4}, false, []int{3, 4}},
		"resumed when collapsed": {[]float64{1e-4, 1e-4, 1e-4}, true, []int{2}},
	} {
		var watch collapse
		var got []int
		for step, spread := range c.spreads {
			if watch.observe(spread, c.settled) {
				got = append(got, step)
			}
		}
		require.Equal(t, c.want, got, name)
	}
}

func TestACollapseIsLoggedOnceAndReportedWithItsRemedy(t *testing.T) {
	var log bytes.Buffer
	r := parse(t, "model.norm=group", "optimizer.lr=0.04")
	cfg := newCluster(t, 1, patient).config("tiny", "w0", r, t.TempDir())
	tr := &trainer{schedule: r.NewSchedule(), figures: figures{phases: newPhases(nil)}}
	tr.state = state{cfg: &cfg, log: slog.New(slog.NewTextHandler(&log, nil))}
	var err error
	tr.sampler, err = r.NewSampler(cfg.Data.Train)
	require.NoError(t, err)
	var reported api.Progress
	tr.onProgress = func(p api.Progress) { reported = p }

	for _, similarity := range []float64{0.5, 0.9999, 0.9999, 0.9999, 0.9999} {
		tr.watchCollapse(similarity)
	}
	tr.report()
	require.Contains(t, reported.Warning, "--set model.norm=batch, or with a lower learning rate, such as --set optimizer.lr=0.01")
	require.Equal(t, 1, strings.Count(log.String(), "collapsing"))

	tr.watchCollapse(0.5)
	tr.report()
	require.Empty(t, reported.Warning)
	require.Contains(t, log.String(), "recovered")
}

func TestTheAdvisedRateIsAQuarterOfTheRuns(t *testing.T) {
	resolve := func(set []string) *recipe.Recipe {
		r, err := recipe.Parse("r.yaml", []byte("optimizer: {lr: 0.004}"), set)
		require.NoError(t, err)
		return r
	}
	for _, command := range []string{"", "batch.gpus=16", "schedule.min_lr=0.002", "batch.gpus=16 model.pretrained=weights.pth"} {
		set := strings.Fields(command)
		before := resolve(set)
		after := resolve(append(set, strings.Fields(strings.ReplaceAll(quarterRate(before), "--set", ""))...))
		require.InEpsilon(t, before.NewSchedule().Base/4, after.NewSchedule().Base, 0.05, command)
		require.Equal(t, before.Optimizer.BackboneLRScale, after.Optimizer.BackboneLRScale, command)
	}
	require.Contains(t, collapseRemedy(resolve([]string{"loss.form=triplet", "loss.params.hard=1"})), "again with --set loss.params.hard=0")
}
