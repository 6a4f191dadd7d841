package dataset

import (
	"image/color"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset/internal/codec"
)

func TestPGMAndPPM(t *testing.T) {
	red, gray := color.RGBA{255, 0, 0, 255}, color.RGBA{128, 128, 128, 255}
	for file, want := range map[string]color.RGBA{
		"P5\n1 2\n255\n\x00\x80":                 gray,
		"P5 1 2 65535 \x00\x00\x80\x12":          gray,
		"P2\n# by hand\n1 2 # size\n2\n0\n1\n":   {127, 127, 127, 255},
		"P6\n1 2\n255\n\x00\x00\x00\xff\x00\x00": red,
		"P3\n1 2\n15\n0 0 0 15 0 0":              red,
	} {
		img, err := codec.Decode([]byte(file))
		require.NoError(t, err, "%q", file)
		require.Equal(t, color.RGBA{0, 0, 0, 255}, img.RGBAAt(0, 0), "%q", file)
		require.Equal(t, want, img.RGBAAt(0, 1), "%q", file)
		_, err = codec.Decode([]byte(file[:len(file)-2]))
		require.Error(t, err, "%q is cut off", file)
	}
	for _, file := range []string{"P5\n", "P5\n0 1\n255\n", "P5\n99999999999999999999 1 255\n", "P2\n1 1\n255\n300", "P5\nx", "P6\n16777216 16777216 255\n."} {
		_, err := codec.Decode([]byte(file))
		require.Error(t, err, "%q", file)
	}
}
