package command

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/onednn"
	"github.com/metrixml/metrix/internal/models/trained"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/testenv"
)

// A finished run takes a threshold on a machine whose engine rounds differently, or is missing. It trains no further step there.
func TestAFinishedRunNeedsNoEqualEngine(t *testing.T) {
	trains(t)
	if _, err := onednn.Find(engine.F32); err != nil {
		t.Skip(err)
	}
	w := newWorkspace(t)
	out := filepath.Join(w.dir, "run")
	train := func(environment string, set ...string) (string, error) {
		args := []string{"train", w.recipe, "--data", w.data, "--out", out, "--workers=1", "--set=engine.name=onednn", "--set=train.steps=2"}
		cmd := program(t, "metrix", append(args, set...)...)
		cmd.Env = append(cmd.Env, environment)
		text, err := cmd.CombinedOutput()
		return string(text), err
	}
	const asItIs, otherRounding, noEngine = "UNCHANGED=", "ONEDNN_MAX_CPU_ISA=SSE41", "METRIX_ONEDNN_SHIM=/missing"
	text, err := train(asItIs)
	require.NoError(t, err, text)
	want, err := rundir.ReadResult(out)
	require.NoError(t, err)
	for environment, threshold := range map[string]float64{otherRounding: 0.25, noEngine: 0.5} {
		text, err = train(environment, "--resume", "--set=eval.threshold="+strconv.FormatFloat(threshold, 'g', -1, 64))
		require.NoError(t, err, text)
		require.Contains(t, text, "Nothing was trained")
		n, err := trained.Open(t.Context(), out, nil)
		require.NoError(t, err)
		require.Equal(t, &threshold, n.Threshold())
	}
	text, err = train(noEngine, "--resume", "--set=train.steps=3")
	require.Error(t, err)
	require.Contains(t, text, "/missing")
	got, err := rundir.ReadResult(out)
	require.NoError(t, err)
	require.Equal(t, want.ParameterHash, got.ParameterHash)
}

// An index serves the queries of any precision, whether this machine has it or falls back to f32.
func TestAnIndexServesEitherPrecision(t *testing.T) {
	w := newWorkspace(t)
	out, index := filepath.Join(w.dir, "run"), filepath.Join(w.dir, "index.npy")
	w.train(t, "--out", out, "--workers=1", "--set=train.steps=1")
	_, errs, _, err := execute(NewMetrix(), "embed", out, w.data, "--out", index, "--precision=bf16")
	require.NoError(t, err, errs)
	queries, err := filepath.Glob(filepath.Join(w.data, "*", "*.JPG"))
	require.NoError(t, err)
	require.NotEmpty(t, queries)
	hits, errs, _, err := execute(NewMetrix(), "search", out, "--index", index, queries[0], "--precision=f32")
	require.NoError(t, err, errs)
	require.Contains(t, errs, "in f32")
	require.Contains(t, hits, filepath.Base(queries[0]))
	_, _, _, err = execute(NewMetrix(), "search", out, "--index", index, queries[0], "--precision=fp16")
	require.ErrorContains(t, err, "must be f32, tf32 or bf16")
}

// A job under Slurm keeps no log of its coordinator, so only the checkpoint can tell that the next node rounds differently.
func TestACheckpointNeedsItsEngineAndArithmetic(t *testing.T) {
	trains(t)
	for _, c := range []struct {
		name, engine, otherNode, cause string
		need                           func(*testing.T)
	}{
		{"engine", "auto", "METRIX_ONEDNN_SHIM=/dev/null", "The run needs the engine onednn", needOneDNNWithAVX2},
		{"arithmetic", "onednn", "GODEBUG=cpu.fma=off", "its arithmetic is amd64", needOneDNNWithAVX2},
		{"xla", "xla", "XLA_FLAGS=--xla_backend_optimization_level=1", "the XLA_FLAGS with which the run began", onXLA},
	} {
		t.Run(c.name, func(t *testing.T) {
			c.need(t)
			w := newWorkspace(t)
			out := filepath.Join(w.dir, "run")
			requeue := func(environment []string, flags ...string) (string, error) {
				require.NoError(t, os.RemoveAll(rundir.Coordinator(out)))
				args := []string{"train", w.recipe, "--data", w.data, "--out", out, "--workers=1", "--set=engine.name=" + c.engine, "--set=data.refit=no"}
				cmd := program(t, "metrix", append(args, flags...)...)
				cmd.Env = slices.Concat(cmd.Env, []string{"CUDA_VISIBLE_DEVICES=-1"}, environment)
				text, err := cmd.CombinedOutput()
				return string(text), err
			}
			said, err := requeue(nil, "--set=train.steps=1")
			require.NoError(t, err, said)

			said, err = requeue([]string{c.otherNode}, "--resume", "--set=train.steps=2")
			require.Error(t, err, said)
			require.Contains(t, said, c.cause)
			newest, err := rundir.NewestManifest(t.Context(), out)
			require.NoError(t, err)
			require.EqualValues(t, 1, newest.Step)

			said, err = requeue(nil, "--resume", "--set=train.steps=2")
			require.NoError(t, err, said)
		})
	}
}

// A later release need not give the bits of 0.7.0, whose checkpoints have no arithmetic, but it must continue them.
func TestAnEarlierReleasesCheckpointContinuesOnAnyMachine(t *testing.T) {
	_, out, train := inOneDNN(t)
	said, err := train("AVX2")
	require.NoError(t, err, said)
	require.NoError(t, os.RemoveAll(rundir.Coordinator(out)))
	path := filepath.Join(rundir.Checkpoints(out), "step-00000002", "manifest.json")
	manifest, err := os.ReadFile(path)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(path, regexp.MustCompile(`"arithmetic": "[^"]*",`).ReplaceAll(manifest, nil), 0o644))
	said, err = train("SSE41", "--resume", "--set=train.steps=3")
	require.NoError(t, err, said)
}

// The training and its refit may be of different kinds of machine. No worker could finish the run if it had to fit both.
func TestAWorkerContinuesARefitOfAnotherMachine(t *testing.T) {
	testenv.Long(t)
	w := newWorkspace(t)
	inFolder(t)
	w.data = filepath.Join(w.dir, "photos")
	tiled(t, filepath.Join(w.data, "c%02d", "%d.png"), 0, 20, 0, 6)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	out := filepath.Join(w.dir, "run")
	l := Library{Recipe: w.recipe, Data: w.data, Out: out, Log: stopAt{"refit on all", cancel}}
	_, err := l.Train(ctx)
	require.ErrorIs(t, err, context.Canceled)
	pending, err := os.ReadFile(rundir.ResultFile(out))
	require.NoError(t, err)
	l.Resume = true
	want, err := l.Train(t.Context())
	require.NoError(t, err)

	// The folder becomes that of a run which was trained on Arm, and whose refit is pending.
	require.NoError(t, os.WriteFile(rundir.ResultFile(out), pending, 0o600))
	path := filepath.Join(rundir.Checkpoints(out), "step-00000020", "manifest.json")
	manifest, err := os.ReadFile(path)
	require.NoError(t, err)
	onArm := regexp.MustCompile(`"arithmetic": "[^"]*"`).ReplaceAll(manifest, []byte(`"arithmetic": "arm64 0"`))
	require.NoError(t, os.WriteFile(path, onArm, 0o600))

	c := startByHand(t, w, 1)
	aside := filepath.Join(w.dir, "aside")
	require.NoError(t, os.Rename(rundir.Refit(out), aside))
	require.Error(t, c.worker("early", out, "--min-workers=1").Wait(), "a refit begins on the training's kind of machine")
	require.NoError(t, os.Rename(aside, rundir.Refit(out)))
	require.Error(t, c.worker("stale", out, "--min-workers=1").Wait(), "a finished refit may be discarded, so it pins nothing")
	require.NoError(t, os.Remove(rundir.ResultFile(rundir.Refit(out))))
	require.NoError(t, c.worker("late", out, "--min-workers=1").Wait())
	got, err := rundir.ReadResult(out)
	require.NoError(t, err)
	require.True(t, got.Finished)
	require.Equal(t, want.Refit.ParameterHash, got.Refit.ParameterHash)
}

// metrix train goes on to the refit if the workers of the finished training are refused for their machine. They still check the images.
func TestARefitOnAnotherMachineNeedsTheSameImages(t *testing.T) {
	testenv.Long(t)
	needOneDNNWithAVX2(t) // Such a processor has the fused multiply-add, which the other machine lacks.
	w := newWorkspace(t)
	inFolder(t)
	const photo = "photos/c%02d/%d.png"
	tiled(t, photo, 0, 20, 0, 6)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	_, err := Library{Recipe: w.recipe, Data: "photos", Out: "run", Log: stopAt{"refit on all", cancel}}.Train(ctx)
	require.ErrorIs(t, err, context.Canceled)
	require.NoError(t, os.RemoveAll(rundir.Refit("run")))
	for class := range 20 {
		tiles(t, fmt.Sprintf(photo, class, 0), class, 7)
	}

	t.Setenv("GODEBUG", "cpu.fma=off")
	resume := []string{"train", w.recipe, "--data=photos", "--out=run", "--workers=1", "--resume"}
	said, err := onProcessor(t, "", resume...)
	require.Error(t, err, said)
	require.Contains(t, said, "is not the run's image")
	tiled(t, photo, 0, 20, 0, 1)
	said, err = onProcessor(t, "", resume...)
	require.NoError(t, err, said)
	require.FileExists(t, rundir.ResultFile(rundir.Refit("run")))
}
