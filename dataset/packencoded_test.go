package dataset

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset/internal/packfile"
	"github.com/metrixml/metrix/internal/storage/bucket/buckettest"
)

func TestEncodedPackServesEveryDelivery(t *testing.T) {
	pool, table := photos(t).Pool(), "path,label,x,y,w,h\n"
	var size int64
	for i := range pool.Images { // classes in turn, and two boxes of each file
		table += fmt.Sprintf("%s,%d,0,0,8,8\n%[1]s,%[2]d,2,2,9,9\n", pool.File(i), i%4)
		size += pool.source().size(pool, i)
	}
	boxes := opened(t, Reading{}.Open, put(t, t.TempDir(), "t.csv", table))
	for _, files := range []*Set{photos(t), boxes} {
		local, remote := filepath.Join(t.TempDir(), "pack"), buckettest.Folder(t)
		require.NoError(t, Pack(t.Context(), local, files, PackOptions{Encoded: true}))
		require.NoError(t, Pack(t.Context(), remote, opened(t, OpenPack, local), PackOptions{Encoded: true}))
		require.Equal(t, size, fileTree{}.fileSize(filepath.Join(local, packfile.ImagesFile)))
		for _, from := range []string{local, remote} {
			packed, err := OpenPack(from)
			require.NoError(t, err)
			require.Equal(t, sequence(t, files), sequence(t, packed))
			require.Equal(t, files.Digest(), packed.Digest())
			want, _ := files.With(Delivery{Store: 6})
			got, err := packed.With(Delivery{Store: 6})
			require.NoError(t, err)
			requireSameDelivery(t, want, got)
			stored := packed.Train.pack().images
			require.True(t, slices.IsSortedFunc(slices.Concat(packed.Train.ByClass()...), func(a, b int) int { return cmp.Compare(stored[a].Offset, stored[b].Offset) }))
			require.NoError(t, packed.Close())
		}
		for _, name := range []string{packfile.ImagesFile, packfile.ListFile} {
			file := filepath.Join(local, name)
			require.NoError(t, os.Truncate(file, fileTree{}.fileSize(file)-1))
			_, err := OpenPack(local)
			require.ErrorContains(t, err, name)
		}
	}
}

func TestUploadRefusesAFileThatChanged(t *testing.T) {
	files := photos(t)
	change := func(done, total int) {
		if done == total {
			put(t, "", files.Train.File(1), "other")
		}
	}
	require.ErrorContains(t, Pack(t.Context(), buckettest.Folder(t), files, PackOptions{Encoded: true, Progress: change}), "has changed while it was packed")
}

// Sums are the keys of the feature cache, and a pack of version 0 has other pixels than its WebP files.
func TestOldPackHasSumsOfItsOwn(t *testing.T) {
	s := opened(t, OpenPack, "testdata/pack-0").Train
	old, err := s.Sum(0)
	require.NoError(t, err)
	s.origin.(*rawPack).isVersion0 = false
	repacked, err := s.Sum(0)
	require.NoError(t, err)
	require.NotEqual(t, old, repacked)
}
