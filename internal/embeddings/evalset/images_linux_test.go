package evalset

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/models/trained"
	"github.com/metrixml/metrix/recipe"
)

func TestChooseClosesTheSetThatItRefuses(t *testing.T) {
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	images := filepath.Join(t.TempDir(), "images")
	require.NoError(t, dataset.Synth(t.Context(), images, dataset.SynthConfig{Classes: 4, Images: 2, Side: 16, Seed: 1}))
	files, err := dataset.Open(images, dataset.LayoutAuto)
	require.NoError(t, err)
	defer files.Close()
	pack := filepath.Join(t.TempDir(), "pack")
	require.NoError(t, dataset.Pack(t.Context(), pack, files, dataset.PackOptions{Delivery: dataset.Delivery{Store: 8}}))

	model := &trained.Network{Recipe: recipe.Default(), Published: true} // Its recipe asks for other pixels than the pack has.
	_, _, err = Choose(t.Context(), model, pack, dataset.Reading{Layout: dataset.LayoutAuto}, "", false)
	require.ErrorContains(t, err, pack)

	mapped, err := os.ReadFile("/proc/self/maps")
	require.NoError(t, err)
	require.NotContains(t, string(mapped), pack)
	descriptors, err := filepath.Glob("/proc/self/fd/*")
	require.NoError(t, err)
	for _, descriptor := range descriptors {
		file, _ := os.Readlink(descriptor) // The descriptor with which Glob has read the folder is closed by now.
		require.NotContains(t, file, pack)
	}
}
