package disk

import (
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// nfsClient caches names as Linux does: it remembers that one is missing until its folder is opened.
type nfsClient struct {
	missing map[string]bool
	opens   int
}

func (c *nfsClient) finds(path string) bool {
	parent := filepath.Dir(path)
	if c.missing[path] || parent != path && !c.finds(parent) {
		return false
	}
	_, err := os.Stat(path)
	c.missing[path] = err != nil
	return err == nil
}

func (c *nfsClient) open(folder string) error {
	c.opens++
	if !c.finds(folder) {
		return fs.ErrNotExist
	}
	maps.DeleteFunc(c.missing, func(path string, _ bool) bool { return filepath.Dir(path) == folder })
	return nil
}

func TestAStaleCacheHidesNoNameAtAnyDepth(t *testing.T) {
	for name, opens := range map[string]int{"file": 1, "a/file": 3, "a/b/c/file": 7} {
		path := filepath.Join(t.TempDir(), name)
		client := &nfsClient{missing: map[string]bool{}}
		require.False(t, client.finds(path))
		require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o777))
		require.NoError(t, os.WriteFile(path, nil, 0o666))
		require.False(t, client.finds(path), "the cache is stale")
		revalidate(client.open, filepath.Dir(path))
		require.True(t, client.finds(path), name)
		require.Equal(t, opens, client.opens)
	}
}
