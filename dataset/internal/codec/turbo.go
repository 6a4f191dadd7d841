package codec

import (
	"image"

	"github.com/metrixml/metrix/internal/message/errprefix"
)

// The constants of libturbojpeg's interface that this package uses. They are the same in versions 2 and 3 of libjpeg-turbo.
const (
	turboRGBA         = 7       // pixel format
	turboYCbCr        = 1       // colour space of a file
	turboGray         = 2       // colour space of a file
	turboAccurateDCT  = 1 << 12 // flags
	turboStopOnDamage = 1 << 13
	turboLimitScans   = 1 << 15
	turboWarning      = 0 // error code

	turboFlags = turboAccurateDCT | turboStopOnDamage | turboLimitScans
)

// Turbo decodes JPEG with libjpeg-turbo, found when the program runs. It is safe for concurrent use.
//
// Its pixels are those of Pillow, which torchvision loads images with: exact integer DCT, chroma
// interpolated ("fancy" upsampling). Go's decoder rounds its DCT otherwise and repeats chroma
// samples, so the two differ by a few steps in most pixels, and no flag of either removes that.
type Turbo struct {
	// LoadTurbo binds these to the functions of the library. header and decompress return 0 if they succeed.
	init       func() uintptr
	destroy    func(handle uintptr) int32
	errorCode  func(handle uintptr) int32
	header     func(handle uintptr, data *byte, bytes uintptr, w, h, sampling, colours *int32) int32
	decompress func(handle uintptr, data *byte, bytes uintptr, dst *byte, w, pitch, h, format, flags int32) int32

	Path string // path of the loaded library
}

// OpenTurbo finds the library or says how to install it.
func OpenTurbo() (*Turbo, error) {
	t := LoadTurbo()
	if t == nil {
		return nil, errprefix.Dataset.Errorf("decoder turbo needs libjpeg-turbo, which is not installed on this machine; install it (Debian and Ubuntu: " +
			"apt-get install libturbojpeg0, or libturbojpeg; macOS: brew install jpeg-turbo; without root: make install, or the wheel), or train a new run with --set data.decoder=go, " +
			"which needs no library; its pixels differ slightly")
	}
	return t, nil
}

// Decode is like the function Decode, but decodes JPEG files with the library. Go's decoders take over for other formats, for JPEG
// files that the library does not convert to RGB (CMYK), and for those that it finds damaged. So the choice of the decoder depends
// on the file alone. s may be nil.
func (t *Turbo) Decode(data []byte, s *Scratch) (*image.RGBA, error) {
	if f := Sniff(data); f != nil && f.Name == "JPEG" {
		if img := t.TryDecode(data, s); img != nil {
			return img, nil
		}
	}
	return Decode(data)
}

// TryDecode decodes a JPEG file with the library. It returns nil if the file must be left to Go's decoder. If s is not nil, the result
// may lie in its buffer, and s.Rows may ask for the top rows only. s.Intact is set once the whole file has been decoded without a warning.
// For an image of more than Large pixels, s is neither read nor changed.
func (t *Turbo) TryDecode(data []byte, s *Scratch) *image.RGBA {
	// A handle keeps the tables of its last file, and its state after an error, so each file gets a new one.
	handle := t.init()
	if handle == 0 {
		return nil
	}
	defer t.destroy(handle)
	var w, h, sampling, colours int32
	n := uintptr(len(data))
	if t.header(handle, &data[0], n, &w, &h, &sampling, &colours) != 0 {
		return nil
	}
	pixels := int64(w) * int64(h)
	convertsToRGB := colours == turboYCbCr || colours == turboGray
	if w <= 0 || h <= 0 || pixels > maxPixels || !convertsToRGB {
		return nil
	}
	release := reserve(pixels) // Very large images are decoded one at a time.
	defer release()
	// A very large image gets a buffer of its own, so that the caller's reusable one does not stay that large.
	if s == nil || pixels > Large {
		s = new(Scratch)
	}
	img := s.image(int(w), int(h))
	// top is a copy of the file whose header ends the image below the needed rows. If decoding it fails, the whole file is decoded.
	if top := s.shortened(data, int(w), int(h)); top != nil {
		const asInHeader = 0 // This width or height makes the library take that of the file.
		// The data of the other rows causes a warning, which must not stop the decoding.
		status := t.decompress(handle, &top[0], n, &img.Pix[0], asInHeader, int32(img.Stride), asInHeader, turboRGBA, turboFlags&^turboStopOnDamage)
		if status == 0 || t.errorCode(handle) == turboWarning {
			return img
		}
	}
	if t.decompress(handle, &data[0], n, &img.Pix[0], w, int32(img.Stride), h, turboRGBA, turboFlags) != 0 {
		return nil
	}
	s.Intact = true
	return img
}
