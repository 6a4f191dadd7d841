package archive

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestArchivesBeyondTheLimitOfOpenFilesAreOpenedForEachRead(t *testing.T) {
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	for name, content := range map[string][]byte{"x.zip": zipOf("a"), "x.tar": tarOf("a"), "x.tgz": gzipOf("a")} {
		file := filepath.Join(t.TempDir(), name)
		require.NoError(t, os.WriteFile(file, content, 0o666))
		tree := new(Tree)
		tree.openFiles.Store(maxOpenFiles())
		data, err := tree.ReadFile(file+"/a", MaxBytes)
		require.NoError(t, err)
		require.Equal(t, "content", string(data))
		m, _ := tree.mounts.Load(file)
		require.Equal(t, IsGzip(name), m.(*mount).file != nil)
		require.NoError(t, tree.Close())
	}
}

func TestAMemberBeyondTheLimitDoesNotSpoilTheOthers(t *testing.T) {
	_, err := read(t, "zip", zipOf("a", "huge"), "a")
	require.NoError(t, err)
	_, err = read(t, "zip", zipOf("a", "huge"), "huge")
	require.ErrorContains(t, err, "the limit is 512 MiB")
}

func TestASplitZipIsNamed(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{"x.zip", "x.z01"} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), nil, 0o666))
	}
	_, err := new(Tree).ReadDir(filepath.Join(dir, "x.zip"))
	require.ErrorContains(t, err, "zip -s 0")
}
