package dataset

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset/internal/packfile"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/bucket/buckettest"
)

// A pack in an object store delivers the bits of the files, also if what this machine has kept of it was damaged.
func TestPackInAnObjectStore(t *testing.T) {
	address := buckettest.Folder(t)
	files, err := photos(t).With(Delivery{Store: 32})
	require.NoError(t, err)
	require.NoError(t, Pack(t.Context(), address, files, PackOptions{Delivery: Delivery{Store: 32}}))
	require.ErrorContains(t, Pack(t.Context(), address, files, PackOptions{}), "already exists")
	for range 2 {
		packed, err := Open(address, LayoutAuto)
		require.NoError(t, err)
		packed.LimitCache(8 << 20)
		packed.Train.Ahead(func() []int { return []int{0, 5} })
		requireSameDelivery(t, files, packed)
		require.Equal(t, files.Digest(), packed.Digest())
		require.NoError(t, packed.Close())

		kept, err := filepath.Glob(filepath.Join(bucket.Cache(), "objects", "*", packfile.ImagesFile))
		require.NoError(t, err)
		require.Len(t, kept, 1)
		for _, file := range kept {
			b, err := os.ReadFile(file)
			require.NoError(t, err)
			b[100]++ // in the first image
			require.NoError(t, os.WriteFile(file, b, 0o644))
		}
	}
	_, err = Open(buckettest.Folder(t), LayoutAuto)
	require.ErrorContains(t, err, "made by `metrix data pack`")
}
