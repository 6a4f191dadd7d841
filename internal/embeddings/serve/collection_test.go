package serve

import (
	"context"
	"path/filepath"
	"runtime"
	"testing"
	"testing/synctest"
	"weak"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/embeddings/vectors"
)

func TestAReplacedIndexIsFreed(t *testing.T) {
	path := filepath.Join(t.TempDir(), "v.npy")
	table := vectors.Table{Maker: vectors.Maker{Network: "a"}, Paths: []string{"new.jpg"}, Labels: []string{""}, Splits: []string{""}, Contents: []vectors.Key{{1}}}
	shelf, err := NewShelf(path, &vectors.Set{Table: vectors.Table{Maker: table.Maker}}, "nearest", nil)
	require.NoError(t, err)
	old := weak.Make(shelf.current().Set)

	p, err := vectors.Begin(path, table.Maker, 1)
	require.NoError(t, err)
	require.NoError(t, p.Add(table.Contents, []float32{1}))
	_, err = p.Finish(table)
	require.NoError(t, err)
	require.Equal(t, table.Paths, shelf.current().Paths)
	runtime.GC()
	require.Nil(t, old.Value())
	require.NoError(t, shelf.Close())
}

func TestALargeIndexIsLoadedInTheBackground(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "v.npy")
		table := vectors.Table{Maker: vectors.Maker{Network: "a"}, Paths: []string{"new.jpg"}, Labels: []string{"b"}, Splits: []string{""}, Contents: []vectors.Key{{1}}}
		shelf, err := NewShelf(path, &vectors.Set{Table: vectors.Table{Maker: table.Maker}}, "nearest", nil)
		require.NoError(t, err)
		p, err := vectors.Begin(path, table.Maker, smallIndex/4)
		require.NoError(t, err)
		require.NoError(t, p.Add(table.Contents, make([]float32, smallIndex/4)))
		_, err = p.Finish(table)
		require.NoError(t, err)
		require.Empty(t, shelf.current().Paths, "a request does not wait for it")

		ctx, cancel := context.WithTimeout(t.Context(), 2*pollInterval)
		defer cancel()
		shelf.watch(ctx)
		require.Equal(t, []string{"b"}, shelf.current().names)
	})
}
