//go:build unix

package disk

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPermissionsFollowTheUmask(t *testing.T) {
	defer syscall.Umask(syscall.Umask(0))
	for _, umask := range []os.FileMode{0o002, 0o022, 0o077} {
		syscall.Umask(int(umask))
		dir, err := MkdirTemp(t.TempDir(), "a-")
		require.NoError(t, err)
		public, secret := filepath.Join(dir, "public"), filepath.Join(dir, "secret")
		require.NoError(t, WriteFile(public, nil))
		require.NoError(t, WritePrivate(secret, func(*os.File) error { return nil }))
		for path, want := range map[string]os.FileMode{dir: 0o777 &^ umask, public: 0o666 &^ umask, secret: 0o600} {
			info, err := os.Stat(path)
			require.NoError(t, err)
			require.Equal(t, want, info.Mode().Perm(), path)
		}
	}
}
