package archive

import (
	"io/fs"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestARemoteTreeHasNothingBesideItsFolder(t *testing.T) {
	tree := Remote("/data")
	require.NoError(t, tree.Add(".set/a", strings.NewReader("a"), 1))
	for _, name := range []string{"/data", "/data/", "/data/.set/a"} {
		_, err := tree.statFile(name)
		require.NoError(t, err, name)
	}
	_, err := tree.statFile("/dataset/a")
	require.ErrorIs(t, err, fs.ErrNotExist)
}
