package command

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/results/rundir"
)

// A resume is refused by the command, by its leader once the servers run, or by a worker.
func TestARefusedResumeLeavesEveryByte(t *testing.T) {
	w := newWorkspace(t)
	finished := filepath.Join(w.dir, "finished")
	w.train(t, "--out", finished, "--workers", "1", "--set", "train.steps=4")
	otherImages := filepath.Join(w.dir, "other")
	require.NoError(t, os.CopyFS(otherImages, os.DirFS(w.data)))
	for path, text := range content(t, otherImages) {
		if filepath.Ext(path) == ".JPG" {
			require.NoError(t, os.WriteFile(path, []byte(text+"\x00"), 0o644))
		}
	}
	inManifest := func(replacements ...string) func(string) {
		return func(out string) {
			path := filepath.Join(rundir.Checkpoints(out), "step-00000004", "manifest.json")
			require.NoError(t, os.WriteFile(path, []byte(strings.NewReplacer(replacements...).Replace(content(t, path)[path])), 0o644))
		}
	}
	ofOtherRun := inManifest("seed: 3", "seed: 4")
	stopped := func(out string) { require.NoError(t, os.Remove(rundir.ResultFile(out))) }
	for _, c := range []struct {
		want, flags string
		prepare     func(out string)
		store       string
		env         []string
	}{
		{want: "already contains a run", flags: "--resume=false"},
		{want: "seed is 4", flags: "--set seed=4"},
		{want: "batch.gpus is 2", flags: "--set batch.gpus=2"},
		{want: "batch.micro is 3", flags: "--set batch.micro=3"},
		{want: "has done more", flags: "--set train.steps=2"},
		{want: "has done more", flags: "--set train.steps=2", env: ofSlurm(1, 0, 1)},
		{want: "replaced", flags: "--data " + otherImages},
		{want: "newer metrix", prepare: inManifest(`"format": 1`, `"format": 2`)},
		{want: "worker-0 ended", flags: "--data " + otherImages, prepare: stopped},
		{want: "another recipe", prepare: ofOtherRun},
		{want: "another recipe", prepare: ofOtherRun, store: "file://"},
		{want: "another recipe", prepare: ofOtherRun, env: ofSlurm(1, 0, 1)},
	} {
		out := t.TempDir()
		require.NoError(t, os.CopyFS(out, os.DirFS(finished)))
		if c.prepare != nil {
			c.prepare(out)
		}
		before := content(t, out)
		flags := strings.Fields("--resume --workers 1 --address lo --set train.steps=8 " + c.flags)
		assert.Contains(t, w.startTask(t, c.env, c.store+out, flags...).ends(cli.ExitUsage), c.want)
		after := content(t, out)
		maps.DeleteFunc(after, func(path, _ string) bool { return filepath.Ext(path) == ".attrs" }) // the store's own
		assert.ElementsMatch(t, slices.Collect(maps.Keys(before)), slices.Collect(maps.Keys(after)), "%+v", c)
		for path := range before {
			assert.True(t, before[path] == after[path], "%+v has changed %s", c, path)
		}
	}
}
