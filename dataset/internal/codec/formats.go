package codec

import (
	"errors"
	"fmt"
	"image"
	"image/gif"
	"image/jpeg"
	"image/png"
	"io"
	"net/http"
	"path/filepath"
	"slices"
	"strings"

	"github.com/bep/imagemeta"
	"golang.org/x/image/tiff"
	"golang.org/x/image/webp"

	"github.com/metrixml/metrix/internal/storage/disk"
)

// format is an image file format. Unsupported formats are listed too, so that messages can name their files instead of ignoring them.
type format struct {
	Name       string
	extensions []string
	magic      []string // how such a file begins; ? is any byte
	Config     func(io.Reader) (image.Config, error)
	Decode     func(io.Reader) (image.Image, error) // nil if the format is not supported
	exif       imagemeta.ImageFormat                // 0 if the format has no EXIF orientation
}

// SniffBytes is the length of the longest magic.
const SniffBytes = 12

var formats = [...]format{
	{"JPEG", []string{".jpg", ".jpeg"}, []string{"\xff\xd8\xff"}, jpeg.DecodeConfig, jpeg.Decode, imagemeta.JPEG},
	{"PNG", []string{".png"}, []string{"\x89PNG\r\n\x1a\n"}, png.DecodeConfig, png.Decode, imagemeta.PNG},
	{"WebP", []string{".webp"}, []string{"RIFF????WEBP"}, webp.DecodeConfig, DecodeWebP, imagemeta.WebP},
	{"GIF", []string{".gif"}, []string{"GIF87a", "GIF89a"}, gif.DecodeConfig, gif.Decode, 0}, // the first frame
	{"BMP", []string{".bmp"}, []string{"BM????\x00\x00\x00\x00"}, bmpConfig, decodeBMP, 0},
	{"TIFF", []string{".tif", ".tiff"}, []string{"II*\x00", "MM\x00*"}, tiff.DecodeConfig, decodeTIFF, imagemeta.TIFF},
	{"PGM", []string{".pgm"}, []string{"P2\n", "P2 ", "P5\n", "P5 "}, pnmConfig, decodePNM, 0},
	{"PPM", []string{".ppm", ".pnm"}, []string{"P3\n", "P3 ", "P6\n", "P6 "}, pnmConfig, decodePNM, 0},

	{Name: "HEIC", extensions: []string{".heic", ".heif"}, magic: []string{"????ftyphe", "????ftypmif1", "????ftypmsf1"}},
	{Name: "AVIF", extensions: []string{".avif"}, magic: []string{"????ftypavi"}},
	{Name: "JPEG XL", extensions: []string{".jxl"}, magic: []string{"\x00\x00\x00\x0cJXL "}},
	{Name: "JPEG 2000", extensions: []string{".jp2"}, magic: []string{"\x00\x00\x00\x0cjP  "}},
	{Name: "PSD", extensions: []string{".psd"}, magic: []string{"8BPS"}},
	{Name: "camera raw", extensions: []string{".dng", ".cr2", ".cr3", ".nef", ".arw", ".orf", ".raf", ".rw2"}}, // most begin like TIFF
}

// Sniff returns the format of a file by its first bytes, or nil if it is unknown.
func Sniff(head []byte) *format {
	for i := range formats {
		if slices.ContainsFunc(formats[i].magic, func(magic string) bool { return begins(head, magic) }) {
			return &formats[i]
		}
	}
	return nil
}

func begins(head []byte, magic string) bool {
	for i := range len(magic) {
		if i >= len(head) || magic[i] != '?' && magic[i] != head[i] {
			return false
		}
	}
	return true
}

// Named returns the format of a file by its extension, or nil if it is unknown.
func Named(file string) *format {
	extension := strings.ToLower(filepath.Ext(file))
	for i := range formats {
		if slices.Contains(formats[i].extensions, extension) {
			return &formats[i]
		}
	}
	return nil
}

// IsImageName reports whether a file has the extension of a supported format.
func IsImageName(file string) bool { f := Named(file); return f != nil && f.Decode != nil }

// Readable is Sniff with an error for formats that are not read.
func Readable(head []byte) (*format, error) {
	if len(head) == 0 {
		return nil, errors.New("it is empty")
	}
	f := Sniff(head)
	if disk.IsLFSPointer(head) {
		return nil, errors.New("it is a pointer of Git LFS in place of the image; fetch the images with `git lfs pull`")
	}
	if f == nil {
		if kind := disk.Archive(head); kind != "" {
			return nil, fmt.Errorf("it is %s in place of an image; unpack it", kind)
		}
		var names []string
		for _, f := range formats {
			if f.Decode != nil {
				names = append(names, f.Name)
			}
		}
		if strings.HasPrefix(http.DetectContentType(head), "text/html") {
			return nil, errors.New("it is a web page in place of an image; download the image again")
		}
		return nil, fmt.Errorf("it is none of %s; convert it", strings.Join(names, ", "))
	}
	if f.Decode == nil {
		return nil, fmt.Errorf("it is %s, which is not supported; convert it to JPEG or PNG", f.Name)
	}
	return f, nil
}
