package testenv

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestMain(m *testing.M) { os.Exit(Run(m)) }

// The test starts itself again in a cluster user's shell.
func TestTheShellDoesNotReachTests(t *testing.T) {
	folder := os.Getenv("METRIX_TEST_FOLDER")
	foreign := []string{"AWS_PROFILE", "AWS_ENDPOINT_URL", "SLURM_JOB_ID", "KUBECONFIG", "HF_TOKEN", "METRIX_NATS", "NO_PROXY", "HOME"}
	if folder == "" {
		folder = t.TempDir()
		link := filepath.Join(t.TempDir(), "link")
		require.NoError(t, os.Symlink(folder, link))
		child := exec.Command("sh", "-c", `umask 077 && exec "$0" "$1"`, os.Args[0], "-test.run=^"+t.Name()+"$")
		child.Env = []string{"METRIX_TEST_FOLDER=" + folder, "TMPDIR=" + link}
		for _, name := range foreign {
			child.Env = append(child.Env, name+"="+folder)
		}
		out, err := child.CombinedOutput()
		require.NoError(t, err, "%s", out)
		return
	}
	for _, name := range foreign {
		require.NotEqual(t, folder, os.Getenv(name), name)
		require.Contains(t, Tool("go").Env, name+"="+folder)
	}
	require.Equal(t, folder, os.TempDir())
	require.NoError(t, os.WriteFile(folder+"/file", nil, 0o666))
	info, err := os.Stat(folder + "/file")
	require.NoError(t, err)
	require.EqualValues(t, 0o644, info.Mode())
}

func TestSeedsBeginAtTheFirstSeed(t *testing.T) {
	t.Setenv("METRIX_CHAOS_FIRST_SEED", "70")
	t.Setenv("METRIX_CHAOS_SEEDS", "150")
	var seeds []uint64
	Seeds(t, 2, func(_ *testing.T, seed uint64) { seeds = append(seeds, seed) })
	require.Equal(t, []uint64{70, 71, 72}, seeds)
}
