package indexer

import (
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/embeddings/vectors"
)

type silent struct{}

func (silent) Count(int, int)      {}
func (silent) Line(string, ...any) {}

// Files without permission are skipped however many they are; a disk that keeps failing ends the work.
func TestOnlyManyReadErrorsEndTheWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &indexing{show: silent{}, images: make([]setImage, 1), table: vectors.Table{Contents: []vectors.Key{{1}}}}
		fail := func(why error) error {
			return w.read(t.Context(), 0, func(setImage) error { return &dataset.FileError{File: "a.jpg", Err: why} })
		}
		for range maxFaults {
			require.NoError(t, fail(syscall.EACCES))
			require.NoError(t, fail(syscall.EIO))
		}
		require.Zero(t, w.table.Contents[0], "the image is left out")
		require.ErrorContains(t, fail(syscall.EIO), "check the disk or the share")
	})
}
