package xla

import (
	"os"
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/testenv"
)

func TestANamedPluginBringsNoLibrariesFromFoldersOfOthers(t *testing.T) {
	shared := testenv.SharedFolder(t)
	for _, plugin := range []string{"plugin.so", "build/plugin.so", shared + "/a/b/plugin.so"} {
		require.Equal(t, plugin, rootOf(plugin))
	}
	require.Equal(t, ".", rootOf("jax_plugins/cuda/plugin.so"))
	require.Equal(t, shared+"/packages", rootOf(shared+"/packages/a/b/plugin.so"))
}

func TestPythonImportsNothingFromTheWorkingDirectory(t *testing.T) {
	python, err := exec.LookPath("python3")
	if err != nil {
		t.Skip("needs python3")
	}
	t.Chdir(t.TempDir())
	require.NoError(t, os.WriteFile("sysconfig.py", []byte("def get_path(name): return '/planted'\n"), 0o666))
	packageFoldersByPython.Delete(python)
	require.NotContains(t, askPython(python), "/planted")
}
