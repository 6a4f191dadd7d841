package command

import (
	"encoding/json"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/bucket/buckettest"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
)

// A run whose images and output are in an object store has the bits of a local one, also if it is stopped and goes on in
// another place; and every command reads it from there.
func TestARunInAnObjectStore(t *testing.T) {
	trains(t)
	store, here := buckettest.Folder(t), newWorkspace(t)
	w := here
	w.data = store + "/pack"
	_, err := runPack(t.Context(), here.data, w.data, "--side", "0")
	require.NoError(t, err)
	for _, command := range []string{"info", "verify"} {
		text, _, _, err := execute(NewMetrix(), "data", command, w.data)
		require.NoError(t, err)
		require.Contains(t, text, "12 classes")
	}

	out, every := store+"/run", "train.checkpoint_every_steps=10"
	args := []string{"train", w.recipe, "--data", w.data, "--out", out, "--set", every, "--set", endless}
	cmd := program(t, "metrix", args...)
	cmd.Dir = t.TempDir()
	require.NoError(t, cmd.Start())
	folder, err := bucket.Open(t.Context(), out)
	require.NoError(t, err)
	defer folder.Close()
	require.Eventually(t, func() bool {
		newest, err := checkpoint.Newest(t.Context(), folder, "checkpoints", 0)
		return err == nil && newest != ""
	}, 2*time.Minute, 10*time.Millisecond)
	require.NoError(t, cmd.Process.Signal(syscall.SIGINT))
	require.Error(t, cmd.Wait())
	require.Equal(t, cli.ExitInterrupted, cmd.ProcessState.ExitCode())
	_, _, _, err = execute(NewMetrix(), args...)
	require.ErrorContains(t, err, "already contains a run")

	newest, err := checkpoint.Newest(t.Context(), folder, "checkpoints", 0)
	require.NoError(t, err)
	var step int
	_, err = fmt.Sscanf(path.Base(newest), "step-%d", &step)
	require.NoError(t, err)
	keys := []string{"--set", every, "--set", fmt.Sprintf("train.steps=%d", step+10)}
	got := w.train(t, append(keys, "--out", out, "--resume")...)
	local := filepath.Join(w.dir, "local")
	want := here.train(t, append(keys, "--out", local, "--workers", "1", "--set", "data.decoder=go")...) // the pack's decoder
	require.Equal(t, want.ParameterHash, got.ParameterHash)
	require.Equal(t, want.Final.Metrics, got.Final.Metrics)
	require.Equal(t, fmt.Sprintf("%s/checkpoints/step-%08d", out, step+10), got.Checkpoint)
	require.Equal(t, out+"/report.html", got.Report)

	text, _, _, err := execute(NewMetrix(), "eval", "--checkpoint", out, "--data", w.data, "--json")
	require.NoError(t, err)
	var e evalReport
	require.NoError(t, json.Unmarshal([]byte(text), &e))
	require.Equal(t, want.Final.Metrics, e.Metrics)
	text, _, _, err = execute(NewMetrix(), "compare", out, local, "--page", filepath.Join(w.dir, "page.html"))
	require.NoError(t, err)
	require.Contains(t, text, "local")
	for _, args := range [][]string{
		{"embed", out, w.data, "--out", filepath.Join(w.dir, "images.npy")},
		{"export", "--checkpoint", got.Checkpoint, "--output", filepath.Join(w.dir, "net.onnx")},
	} {
		_, _, _, err = execute(NewMetrix(), args...)
		require.NoError(t, err, args)
		require.FileExists(t, args[len(args)-1])
	}
	sweep := []string{"sweep", w.recipe, "--data", w.data, "--out", store + "/sweep", "--seeds", "1", "--set", "train.steps=5"}
	for _, args := range [][]string{sweep, sweep, {"audit", here.data, "--checkpoint", out, "--out", store + "/audit"}} {
		text, _, _, err = execute(NewMetrix(), args...)
		require.NoError(t, err, args)
		require.Contains(t, text, store+"/"+args[0]+"/")
	}
	for _, name := range []string{"/sweep/table.md", "/audit/clean.csv"} {
		top, base := path.Split(name)
		f, err := bucket.Open(t.Context(), store+top)
		require.NoError(t, err)
		require.NoError(t, f.Get(t.Context(), base, filepath.Join(w.dir, base)))
		require.NoError(t, f.Close())
	}
	child := w.train(t, "--out", store+"/child", "--from", out)
	require.Equal(t, want.Final.Metrics, child.Untrained.Metrics)
	_, err = os.Stat(filepath.Join(w.dir, "file:"))
	require.ErrorIs(t, err, os.ErrNotExist, "an address was taken for a path")
}
