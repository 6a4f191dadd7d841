package command

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// On a volume, with duplicate images, a Job has the recipe and the summary of metrix train. The volume is there only for what kubectl
// executes in a pod, and the recipe files only outside.
func TestAJobOnAVolume(t *testing.T) {
	essential(t)
	trains(t)
	exe, err := os.Executable()
	require.NoError(t, err)
	dir := t.TempDir()
	t.Chdir(dir)
	tiled(t, "volume/photos/c%02d/%d.png", 0, 20, 0, 6)
	tiled(t, "volume/photos/c%02d/copy%d.png", 0, 20, 0, 3)
	for name, text := range map[string]string{
		"base.yaml": strings.Replace(tinyRecipe, "batch: {classes: 8, images: 3, shards: 4}", "", 1),
		"own.yaml":  "extends: base.yaml\nworkers: 1\noptimizer: {lr: 0.02}\ntrain: {steps: 8}",
		"kubectl": `#!/bin/sh
case "$3 $4" in
"get statefulsets") echo statefulset.apps/coordinator ;;
"get pvc") echo '{"spec": {"accessModes": ["ReadWriteMany"]}}' ;;
"get configmap") printf registry/worker:1 ;;
"get jobs,pods") echo '{"items": [{"kind": "Job", "metadata": {"name": "tiny"}, "status": {"conditions": [{"type": "Complete", "status": "True"}]}}]}' ;;
"create -f" | "apply -f") cat >$3 ;;
"delete pod") rm create ;;
"exec -i") shift 9; mv away volume; (export TMPDIR=$PWD; cd /; ` + asProgram + "=metrix " + quote(exe) + ` "$@"); mv volume away ;;
esac`,
	} {
		require.NoError(t, os.WriteFile(name, []byte(text), 0o755))
	}
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	volume := filepath.Join(dir, "volume")
	want := says(t, "train", "own.yaml", "--data", volume+"/photos", "--out", volume+"/tiny")
	resolved, err := os.ReadFile("volume/tiny/recipe.yaml")
	require.NoError(t, err)
	require.NoError(t, os.Chmod("volume", 0o777))
	require.NoError(t, os.Rename("volume", "away"))

	job := []string{"job", "own.yaml", "--volume", "claim:" + volume, "--out", volume, "--wait", "--data"}
	got, _, _, err := execute(NewMetrix(), append(job, volume+"/photos")...)
	require.NoError(t, err)
	summary, _, finished := strings.Cut(strings.SplitN(got, "\n\n", 3)[2], "Nothing was trained")
	require.True(t, finished, "metrix train has finished the run before")
	require.Contains(t, summary, "Test scores")
	require.Contains(t, want, summary)
	manifest, err := os.ReadFile("apply")
	require.NoError(t, err)
	require.Contains(t, string(manifest), `image: "registry/worker:1"`)
	for line := range strings.Lines(string(resolved)) {
		if !strings.Contains(line, "isa:") && !strings.Contains(line, " used:") && line[0] != '#' { // which the first worker decides
			require.Contains(t, string(manifest), line)
		}
	}

	_, _, _, err = execute(NewMetrix(), append(job, volume+"/fotos")...)
	require.ErrorContains(t, err, "fotos")
	require.NoFileExists(t, "create", "the temporary pod is deleted")
}
