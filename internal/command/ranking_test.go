package command

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/engine/gpurank"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/testenv"
)

// The test images make two blocks of queries, so that each of two devices can get one. Earlier evaluations rank a sample.
func TestASweepDependsNeitherOnItsDevicesNorOnWhereItRanks(t *testing.T) {
	testenv.Long(t)
	onXLA(t)
	w := newWorkspace(t)
	w.data = filepath.Join(w.dir, "larger")
	require.NoError(t, dataset.Synth(t.Context(), w.data, dataset.SynthConfig{Classes: 80, Images: 5, Side: 24, Seed: 1}))
	sweep := func(place gpurank.Place, devices, workers string) (outcome map[string]any, logs string) {
		out := filepath.Join(w.dir, string(place)+devices+workers)
		cmd := program(t, "metrix", "sweep", w.recipe, "--data", w.data, "--out", out, "--workers", workers, "--seeds=2",
			"--set=engine.name=xla", "--set=train.steps=2", "--set=eval.queries=100")
		cmd.Env = append(cmd.Env, gpurank.EnvPlace+"="+string(place), "METRIX_DEVICES="+devices)
		output, err := cmd.CombinedOutput()
		require.NoError(t, err, "%s", output)
		outcome = map[string]any{}
		for _, name := range []string{"tiny-s1", "tiny-s2"} {
			run := filepath.Join(out, name)
			result, err := rundir.ReadResult(run)
			require.NoError(t, err)
			outcome[name] = []any{result.ParameterHash, result.Final.Metrics}
			for _, file := range []string{rundir.EvaluatedQueries, rundir.InitialQueries} {
				scores, err := os.ReadFile(filepath.Join(run, file))
				require.NoError(t, err)
				outcome[name+file] = string(scores)
			}
			files, err := filepath.Glob(filepath.Join(run, "logs", "*"))
			require.NoError(t, err)
			for _, file := range files {
				log, err := os.ReadFile(file)
				require.NoError(t, err)
				logs += string(log)
			}
		}
		return outcome, logs
	}
	want, logs := sweep(gpurank.Fastest, "1", "1")
	require.Contains(t, logs, "the host ranks, since the device is no GPU")

	got, logs := sweep(gpurank.OnDevice, "2", "1")
	require.Equal(t, want, got)
	require.Contains(t, logs, "lower batch.shards towards 2", "the advice counts the devices")
	require.Equal(t, 2, strings.Count(logs, "the GPU ranks"))
	require.NotContains(t, logs, "the host ranks")

	got, logs = sweep(gpurank.OnDevice, "1", "2")
	require.Equal(t, want, got)
	require.Equal(t, 4, strings.Count(logs, "the GPU ranks"))
	require.NotContains(t, logs, "the host ranks")
}
