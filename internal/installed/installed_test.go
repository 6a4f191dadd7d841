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
