package codec

import (
	"bytes"
	"errors"
	"image"
	"io"

	"github.com/bep/imagemeta"
	"golang.org/x/image/tiff"
)

// decodeTIFF decodes a TIFF file. It refuses the variants that the decoder would misread and return as noise.
func decodeTIFF(r io.Reader) (image.Image, error) {
	data, err := io.ReadAll(r)
	if err != nil {
		return nil, err
	}
	tags := exifNumbers(data, imagemeta.TIFF, "Compression", "PlanarConfiguration", "SamplesPerPixel", "FillOrder")
	packed := tags["Compression"] >= 2 && tags["Compression"] <= 4 // For these fax compressions, the decoder respects the order of bits.
	if tags["PlanarConfiguration"] == 2 && tags["SamplesPerPixel"] > 1 || tags["FillOrder"] == 2 && !packed {
		return nil, errors.New("its colours are in separate planes or its bits in reverse order, which is not supported; convert it to PNG")
	}
	return tiff.Decode(bytes.NewReader(data))
}
