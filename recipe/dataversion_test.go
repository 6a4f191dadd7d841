package recipe

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/facts"
)

func TestTheDatasetIsReadInOneVersion(t *testing.T) {
	file := filepath.Join(t.TempDir(), "own.yaml")
	require.NoError(t, os.WriteFile(file, []byte("name: own\nmodel: {arch: conv4}\n"), 0o666))
	versions := map[int]bool{}
	_, _, _, err := Resolve(file, nil, facts.All[Recipe]{Images: func(r *Recipe) (facts.Images, error) {
		versions[r.Version] = true
		return facts.Images{}, nil
	}})
	require.NoError(t, err)
	require.Equal(t, map[int]bool{latestVersion: true}, versions)
}

func TestTheTextOfVersion8HasNoKeyThatItsReleaseLacks(t *testing.T) {
	r := Default()
	require.Contains(t, string(r.Canonical()), "sampler:")
	r.Version = 8
	require.NotContains(t, string(r.Canonical()), "sampler:")
}
