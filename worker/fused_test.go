package worker

import (
	"context"
	"io"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/allreduce"
	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/xla"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/testenv"
	"github.com/metrixml/metrix/run"
)

// allNegatives are settings whose steps xla fuses, with batch statistics and with term counts.
var allNegatives = []string{"mix.level=feature", "mix.hardest=0", "mix.pairs=positive_negative", "loss.form=contrastive_euclidean", "model.norm=batch"}

// xlaOnCPU returns nil without the plugin, which 'make test' fetches.
func xlaOnCPU(t *testing.T) engine.Engine {
	found, _ := filepath.Glob("../.gpu/xla/*/pjrt_c_api_cpu_plugin.so")
	if len(found) == 0 {
		return nil
	}
	e, err := (&xla.Plugin{Path: found[0]}).Open(engine.F32, 0)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, e.(io.Closer).Close()) })
	return e
}

// With a single worker, a fused step defers a check to the next step. With two workers it does not.
func TestFusedStepsSurviveFaults(t *testing.T) {
	testenv.LongConcurrent(t)
	e := xlaOnCPU(t)
	if e == nil {
		t.Skip("compiles with XLA's plugin for the CPU, which 'make test' fetches")
	}
	r := parse(t, append(allNegatives, "train.steps=40", "train.checkpoint_every_steps=4")...)
	want, wantResult := trainOn(t, e, 1, r, 1)
	workers := func(t *testing.T) (first, second Config) {
		c, out := newCluster(t, 1, patient), t.TempDir()
		c.create("run", r, 1)
		first, second = c.config("run", "w0", r, out), c.config("run", "w1", r, out)
		first.Engine, second.Engine = e, e
		return first, second
	}

	t.Run("lost between two checkpoints, and resumed", func(t *testing.T) {
		first, second := workers(t)
		ctx, lose := context.WithCancel(t.Context())
		first.OnStep = at(10, lose)
		require.ErrorIs(t, (<-start(ctx, first)).err, context.Canceled)
		second.OnStep = at(1, func() { t.Error("the run began again") })
		require.NoError(t, (<-start(t.Context(), second)).err)
		got, gotResult := written(t, first.Out)
		requireSameRun(t, want, got, wantResult, gotResult)
	})
	t.Run("one worker, two, and one again", func(t *testing.T) {
		first, second := workers(t)
		reached, joined := make(chan struct{}), make(chan struct{})
		first.OnStep = at(5, func() { close(reached); <-joined })
		connect, join := second.Connect, sync.OnceFunc(func() { close(joined) })
		second.Connect = func(rc allreduce.Config) (allreduce.Transport, error) {
			join()
			return connect(rc)
		}
		ctx, lose := context.WithCancel(t.Context())
		defer lose()
		steps := 0
		second.OnStep = func(run.Step, scoring.Loss) {
			if steps++; steps == 3 {
				lose()
			}
		}
		done := start(t.Context(), first)
		await(t, reached, done)
		require.ErrorIs(t, (<-start(ctx, second)).err, context.Canceled)
		require.NoError(t, (<-done).err)
		got, gotResult := written(t, first.Out)
		requireSameRun(t, want, got, wantResult, gotResult)
		var sizes []int
		for _, record := range got {
			sizes = append(sizes, record.Workers)
		}
		require.Equal(t, []int{1, 2, 1}, slices.Compact(sizes))
	})
}
