package worker

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/metric/noop"

	"github.com/metrixml/metrix/coordinator/api"
	phase "github.com/metrixml/metrix/internal/message/progress"
	"github.com/metrixml/metrix/internal/train/step"
)

func TestAGenerationsPhasesLeaveOutEarlierOnes(t *testing.T) {
	p := newPhases(nil)
	p.total["forward"] = 5 * time.Second
	p.beginGeneration()
	p.total["forward"] += 2 * time.Second
	p.total["reduce"] += time.Second
	require.Equal(t, map[string]float64{"forward": 2, "reduce": 1}, p.ofGeneration())
	require.Equal(t, map[string]float64{"forward": 7, "reduce": 1}, p.seconds())
}

// exported has the sum of a histogram for each phase.
type exported struct {
	noop.Float64Histogram
	seconds map[string]float64
}

func (e exported) Record(_ context.Context, seconds float64, options ...metric.RecordOption) {
	labels := metric.NewRecordConfig(options).Attributes()
	name, _ := labels.Value(attribute.Key("phase"))
	e.seconds[name.AsString()] += seconds
}

func TestExportedPhasesHaveAllTimeButThatOfEvaluations(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		got := exported{seconds: map[string]float64{}}
		tr := &trainer{
			state: state{cfg: &Config{}}, figures: figures{phases: newPhases(got)},
			trainingGeneration: &generation{Place: &step.Place{}}, onProgress: func(api.Progress) {},
		}
		var err error
		tr.instruments, err = newInstruments()
		require.NoError(t, err)
		train := func() {
			load := func() error {
				time.Sleep(time.Second)
				return nil
			}
			err = errors.Join(err, monitor{tr}.TimeStep(t.Context(), load, func(context.Context) error {
				time.Sleep(2 * time.Second)
				monitor{tr}.EndPhase("forward")
				return nil
			}))
		}
		train()
		time.Sleep(7 * time.Second) // a checkpoint, and then a vote
		tr.phases.addBetweenSteps("gather", 3*time.Second)
		train()
		tr.enter(phase.Evaluation)
		time.Sleep(time.Hour)
		train()
		require.NoError(t, err)
		require.Equal(t, map[string]float64{"load": 3, "forward": 6, "gather": 3, "between": 4}, got.seconds)
		require.NotContains(t, tr.phases.seconds(), "between")
	})
}
