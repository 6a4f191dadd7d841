package command

import (
	"bytes"
	"image"
	"image/png"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/models/trained"
	"github.com/metrixml/metrix/internal/results/scoring"
)

// tint changes a PNG file as another light would.
func tint(t *testing.T, file string) {
	data, err := os.ReadFile(file)
	require.NoError(t, err)
	img, err := png.Decode(bytes.NewReader(data))
	require.NoError(t, err)
	for pixel := range slices.Chunk(img.(*image.RGBA).Pix, 4) {
		pixel[0] /= 2
	}
	var out bytes.Buffer
	require.NoError(t, png.Encode(&out, img))
	require.NoError(t, os.WriteFile(file, out.Bytes(), 0o644))
}

func TestAModelLacksTheThresholdThatItsTestRefutes(t *testing.T) {
	inFolder(t)
	tiled(t, "photos/train/c%02d/%d.png", 0, 12, 0, 8)
	tiled(t, "photos/test/c%02d/%d.png", 0, 12, 8, 14)
	files, err := filepath.Glob("photos/test/*/*")
	require.NoError(t, err)
	for _, file := range files {
		tint(t, file)
	}
	for _, more := range [][]string{nil, {"--resume"}} {
		run := answers[trainReport](t, slices.Concat([]string{"train", "photos", "--out", "run"}, tinyBackbone, more)...)
		require.NotNil(t, run.Tested.Refuted)
		n, err := trained.Open(t.Context(), "run", nil)
		require.NoError(t, err)
		require.NotEqual(t, &run.Tested.Refuted.Threshold, n.Threshold())
		require.Equal(t, scoring.CalibratedThreshold(run.Result), n.Threshold())
	}
}
