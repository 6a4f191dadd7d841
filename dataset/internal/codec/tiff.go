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
	const separatePlanes, lowBitFirst = 2, 2 // values of PlanarConfiguration and of FillOrder
	isPlanar := tags["PlanarConfiguration"] == separatePlanes && tags["SamplesPerPixel"] > 1
	// The decoder respects the order of bits only for the fax compressions, whose numbers are 2 to 4.
	isFax := tags["Compression"] >= 2 && tags["Compression"] <= 4
	if isPlanar || tags["FillOrder"] == lowBitFirst && !isFax {
		return nil, errors.New("its colours are in separate planes or its bits in reverse order, which is not supported; convert it to PNG")
	}
	return tiff.Decode(bytes.NewReader(data))
}
