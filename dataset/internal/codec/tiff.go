package codec

import (
	"bytes"
	"errors"
	"image"
	"io"

	"github.com/bep/imagemeta"
	"golang.org/x/image/tiff"
)

// decodeTIFF refuses the kinds that the decoder takes for others and returns as noise.
func decodeTIFF(r io.Reader) (image.Image, error) {
	data, err := io.ReadAll(r)
	if err != nil {
		return nil, err
	}
	tags := exifNumbers(data, imagemeta.TIFF, "Compression", "PlanarConfiguration", "SamplesPerPixel", "FillOrder")
	packed := tags["Compression"] >= 2 && tags["Compression"] <= 4 // for faxes, whose order of bits is heeded
	if tags["PlanarConfiguration"] == 2 && tags["SamplesPerPixel"] > 1 || tags["FillOrder"] == 2 && !packed {
		return nil, errors.New("its colours are in separate planes or its bits in reverse order, which is not supported; convert it to PNG")
	}
	return tiff.Decode(bytes.NewReader(data))
}
