package method_test

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/train/method"
	"github.com/metrixml/metrix/internal/train/method/finetune"
	"github.com/metrixml/metrix/internal/train/method/probe"
)

// failingFineTuning has a hook that can fail within the built-in ones, at every stage.
func failingFineTuning(cfg method.Config, f *faults) (method.Method, *method.Training, error) {
	before := func(name string) finetune.Wrapper {
		return func(_ context.Context, _ *method.Group, next func() error) error {
			if err := f.at(name); err != nil {
				return err
			}
			return next()
		}
	}
	return finetune.New(cfg, finetune.Hook{
		Update: before("hook: update"),
		Embed:  before("hook: embed"),
		Evaluated: func(context.Context, *method.Group, *evaluation, method.Embedded) (bool, error) {
			return false, f.at("hook: evaluated")
		},
	})
}

func newProbe(cfg method.Config, _ *faults) (method.Method, *method.Training, error) {
	return probe.New(cfg)
}

// This tests the invariants of the package. A run of two ranks fails at every collective, hook and callback in turn, and each time
// repeats the call with a new group. It must end with the same result as a single rank that never fails.
func TestMethodsConform(t *testing.T) {
	const cached = "model.features=cached"
	data := photos(t)
	parent := trainAlone(t, setup{data, failingFineTuning, nil}).best
	for name, c := range map[string]struct {
		build   builder
		set     []string
		reaches []string // among the points of failure
	}{
		"fine-tuning with whitening": {failingFineTuning, nil,
			[]string{"hook: update", "hook: embed", "hook: evaluated", "step", "embeddings for whitening", "embeddings for the table of sizes", "embeddings of the test"}},
		"fine-tuning with a projection": {failingFineTuning, []string{"model.dim=4", "optimizer.average=0.5"}, []string{"embeddings for the projection", "hold the initial model"}},
		"fine-tuning of another run":    {failingFineTuning, []string{"model.pretrained=" + parent}, []string{"hook: update", "the best model"}},
		"steps on cached features":      {failingFineTuning, []string{cached, "model.search=none"}, []string{"features", "step"}},
		"sampled sub-centers at the class means": {failingFineTuning, []string{"loss.form=subcenter_arcface", "loss.sample_rate=0.5", "optimizer.average=0.5"},
			[]string{"embeddings for the proxies", "embeddings for whitening", "step"}},
		"class means of cached features": {failingFineTuning, []string{cached, "model.search=none", "loss={form: arcface, proxy_init: class_means}"},
			[]string{"embeddings for the proxies", "step"}},
		"linear probe":                   {newProbe, []string{cached}, []string{"features", "score", "test"}},
		"linear probe with a projection": {newProbe, []string{cached, "model.dim=4", "model.search=whitening"}, []string{"features", "score", "test"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := setup{data, c.build, c.set}
			want := trainAlone(t, s)
			require.NotNil(t, want.findings.Scores)

			ranks := []*rank{s.newRank(t, true), s.newRank(t, true)}
			for failures := 0; ; failures++ {
				require.Less(t, failures, 500)
				err := runGroup(t, ranks)
				if err == nil {
					break
				}
				require.ErrorIs(t, err, errInjected)
			}
			for _, r := range ranks {
				require.Equal(t, want.evaluations, r.evaluations)
				require.Equal(t, want.findings, r.findings)
				require.Equal(t, want.blocks(t), r.blocks(t))
				require.Equal(t, want.Heads(want.step), r.Heads(r.step))
				require.Subset(t, r.faults.names, c.reaches)
			}
		})
	}
}

func TestAHookRunsBetweenSteps(t *testing.T) {
	var seen []string
	var training *method.Training
	// The hook sets the first parameter after each update, as a constraint would.
	constrain := func(_ context.Context, g *method.Group, next func() error) error {
		seen = append(seen, fmt.Sprint("from step ", g.Step))
		if err := next(); err != nil {
			return err
		}
		now, err := training.Steps.State()
		if err != nil {
			return err
		}
		now.Params[0] = 0.25
		training.Steps.Written()
		return nil
	}
	build := func(cfg method.Config, _ *faults) (m method.Method, _ *method.Training, err error) {
		m, training, err = finetune.New(cfg, finetune.Hook{Update: constrain})
		return m, training, err
	}
	r := trainAlone(t, setup{photos(t), build, nil})
	require.Equal(t, []string{"from step 0", "from step 1", "from step 2"}, seen)
	require.Equal(t, float32(0.25), r.blocks(t)[0][0])
}

var errInjected = errors.New("injected failure")

// faults fails a run once at each of its points of failure. All ranks reach the same points, so they fail together.
type faults struct {
	enabled bool
	call    string          // the current call of the method, with its step
	passed  map[string]int  // how often that call has reached the points of a name
	failed  map[string]bool // the points, by call, name and number
	names   []string        // names of the points that have failed
}

// begin notes the start of a call.
func (f *faults) begin(call string) {
	f.call = call
	f.passed = map[string]int{}
}

// at marks a point of failure.
func (f *faults) at(name string) error {
	f.passed[name]++
	point := fmt.Sprint(f.call, ", ", name, " ", f.passed[name])
	if !f.enabled || f.failed[point] {
		return nil
	}
	f.failed[point] = true
	f.names = append(f.names, name)
	return fmt.Errorf("%s: %w", point, errInjected)
}
