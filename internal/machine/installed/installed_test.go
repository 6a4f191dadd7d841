package installed

import (
	"os"
	"path/filepath"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/testenv"
)

func TestMain(m *testing.M) { os.Exit(testenv.Run(m)) }

func TestEachKindOfInstallationIsFound(t *testing.T) {
	for kind, libraries := range map[string]string{"archive": "bin", "wheel": "lib/python3.12/site-packages/metrixml/bin"} {
		prefix, links := t.TempDir(), t.TempDir()
		require.NoError(t, os.CopyFS(prefix, fstest.MapFS{"bin/metrix": {Mode: 0o755}, libraries + "/lib.so": {}}))
		require.NoError(t, os.Symlink(prefix+"/bin/metrix", links+"/metrix"))
		for _, path := range []string{prefix + "/bin", links} {
			t.Setenv("PATH", path)
			require.Contains(t, BesideMetrix("lib.so"), filepath.Join(prefix, libraries, "lib.so"), kind)
		}
	}
	t.Setenv("PATH", t.TempDir())
	require.Empty(t, BesideMetrix("lib.so"))
}

func TestAnotherUsersFilesInASharedFolderAreNotInstalled(t *testing.T) {
	shared := testenv.SharedFolder(t)
	require.NoError(t, os.CopyFS(shared, fstest.MapFS{"metrix": {Mode: 0o755}, "lib.so": {}, "lib/python3.12/site-packages/a": {}}))
	t.Setenv("PATH", shared)
	require.Equal(t, []string{shared + "/lib.so"}, BesideMetrix("lib.so")[:1])
	require.Len(t, PythonPackages(shared), 1)

	testenv.Give(t, shared+"/lib.so", shared+"/lib")
	require.NotContains(t, BesideMetrix("lib.so"), shared+"/lib.so")
	require.Empty(t, PythonPackages(shared))
	testenv.Give(t, shared+"/metrix")
	require.Contains(t, BesideMetrix("lib.so"), shared+"/lib.so", "it came with that user's program")
}

func TestLibrariesAreLoadedWithoutTheVariablesThatPinThreads(t *testing.T) {
	t.Setenv("OMP_PLACES", "cores")
	t.Setenv("OPENBLAS_NUM_THREADS", "64")
	before := os.Environ()
	var during []string
	WithoutThreads(func() { during = os.Environ() })
	require.NotContains(t, during, "OMP_PLACES=cores")
	require.Contains(t, during, "OPENBLAS_NUM_THREADS=1")
	require.ElementsMatch(t, before, os.Environ())
}
