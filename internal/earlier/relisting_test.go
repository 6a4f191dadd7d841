package earlier

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/results/splitfile"
	"github.com/metrixml/metrix/recipe"
)

func TestALegacyRunOf070KeepsItsClassUnlabelled(t *testing.T) {
	dir := t.TempDir()
	for _, class := range []string{"a", "b", "c", "unlabelled"} {
		require.NoError(t, os.Mkdir(filepath.Join(dir, class), 0o777))
		require.NoError(t, os.WriteFile(filepath.Join(dir, class, "x.jpg"), []byte(class), 0o666))
	}
	open := func(ctx context.Context, data string, reading dataset.Reading, everything bool) (*dataset.Set, error) {
		if everything {
			return reading.OpenImagesContext(ctx, data)
		}
		return reading.OpenContext(ctx, data)
	}
	today, err := open(t.Context(), dir, dataset.Reading{}, false)
	require.NoError(t, err)
	begun := withUnlabelledClass(today)
	f := &splitfile.File{Digest: begun.Digest(), FirstHalf: len(begun.Train.Images)}
	for i := range begun.Pool().Images {
		f.Images = append(f.Images, splitfile.Image{Identity: splitfile.Identify(begun.Pool(), i)})
	}
	r, err := recipe.Parse("stored", bytes.Replace(recipe.Default().Canonical(), []byte("protocol: auto"), []byte("protocol: legacy"), 1), nil)
	require.NoError(t, err)
	require.True(t, r.WasLegacy())

	_, own := Find(t.Context(), open, dir, f, r)
	require.NotNil(t, own)
	require.Equal(t, []string{"c", "unlabelled"}, own.Test.Classes)
}
