package vectors

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/testenv"
)

func TestEachUserContinuesAPartialFileOfTheirOwn(t *testing.T) {
	path := filepath.Join(testenv.TeamFolder(t), "index.npy")
	interrupted := func(key byte, before int) {
		p, err := Begin(path, Maker{}, 1, "f32")
		require.NoError(t, err)
		require.Equal(t, before, p.Len())
		require.NoError(t, p.Add([]Key{{key}}, []float32{1}))
		require.NoError(t, p.Close())
	}
	require.NoError(t, os.WriteFile(path, nil, 0o600))
	interrupted(1, 0)
	info, err := os.Stat(path + ".partial")
	require.NoError(t, err)
	require.EqualValues(t, 0o600, info.Mode(), "it has the rows of a private index")
	testenv.AsColleague(t, func() {
		interrupted(2, 0)
		interrupted(3, 1)
	})
	interrupted(4, 1)
}
