package dataset

import (
	"errors"
	"fmt"
	"image"
	"image/gif"
	"image/jpeg"
	"image/png"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/bep/imagemeta"
	"golang.org/x/image/bmp"
	"golang.org/x/image/tiff"
	"golang.org/x/image/webp"

	"github.com/metrixml/metrix/internal/storage/disk"
)

// format is a kind of image files. Those that are not read are known as well, so that they can be named
// instead of ignored.
type format struct {
	name       string
	extensions []string
	magic      []string // how such a file begins; ? is any byte
	config     func(io.Reader) (image.Config, error)
	decode     func(io.Reader) (image.Image, error) // nil: not read
	exif       imagemeta.ImageFormat                // 0: has no orientation
}

// sniffBytes is the length of the longest magic.
const sniffBytes = 12

var formats = [...]format{
	{"JPEG", []string{".jpg", ".jpeg"}, []string{"\xff\xd8\xff"}, jpeg.DecodeConfig, jpeg.Decode, imagemeta.JPEG},
	{"PNG", []string{".png"}, []string{"\x89PNG\r\n\x1a\n"}, png.DecodeConfig, png.Decode, imagemeta.PNG},
	{"WebP", []string{".webp"}, []string{"RIFF????WEBP"}, webp.DecodeConfig, decodeWebP, imagemeta.WebP},
	{"GIF", []string{".gif"}, []string{"GIF87a", "GIF89a"}, gif.DecodeConfig, gif.Decode, 0}, // the first frame
	{"BMP", []string{".bmp"}, []string{"BM????\x00\x00\x00\x00"}, bmp.DecodeConfig, bmp.Decode, 0},
	{"TIFF", []string{".tif", ".tiff"}, []string{"II*\x00", "MM\x00*"}, tiff.DecodeConfig, decodeTIFF, imagemeta.TIFF},
	{"PGM", []string{".pgm"}, []string{"P2\n", "P2 ", "P5\n", "P5 "}, pnmConfig, decodePNM, 0},
	{"PPM", []string{".ppm", ".pnm"}, []string{"P3\n", "P3 ", "P6\n", "P6 "}, pnmConfig, decodePNM, 0},

	{name: "HEIC", extensions: []string{".heic", ".heif"}, magic: []string{"????ftyphe", "????ftypmif1", "????ftypmsf1"}},
	{name: "AVIF", extensions: []string{".avif"}, magic: []string{"????ftypavi"}},
	{name: "JPEG XL", extensions: []string{".jxl"}, magic: []string{"\x00\x00\x00\x0cJXL "}},
	{name: "JPEG 2000", extensions: []string{".jp2"}, magic: []string{"\x00\x00\x00\x0cjP  "}},
	{name: "PSD", extensions: []string{".psd"}, magic: []string{"8BPS"}},
	{name: "camera raw", extensions: []string{".dng", ".cr2", ".cr3", ".nef", ".arw", ".orf", ".raf", ".rw2"}}, // most begin like TIFF
}

// sniff tells the format by the first bytes; nil for none.
func sniff(head []byte) *format {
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

// named tells the format of a file by its extension; nil for none.
func named(file string) *format {
	extension := strings.ToLower(filepath.Ext(file))
	for i := range formats {
		if slices.Contains(formats[i].extensions, extension) {
			return &formats[i]
		}
	}
	return nil
}

func isImageName(file string) bool { f := named(file); return f != nil && f.decode != nil }

// formatOf tells the format of a file by its extension, and by the first bytes for any other; nil for
// a file that is not an image.
func formatOf(file string) *format {
	if f := named(file); f != nil {
		return f
	}
	return sniffFile(file)
}

// sniffFile tells the format of a file by its first bytes.
func sniffFile(file string) *format {
	if !isFile(file) {
		return nil
	}
	f, err := os.Open(file)
	if err != nil {
		return nil
	}
	defer f.Close()
	head := make([]byte, sniffBytes)
	n, _ := io.ReadFull(f, head)
	return sniff(head[:n])
}

// readable is sniff with an error for formats that are not read.
func readable(head []byte) (*format, error) {
	if len(head) == 0 {
		return nil, errors.New("it is empty")
	}
	f := sniff(head)
	if disk.IsLFSPointer(head) {
		return nil, errors.New("it is a pointer of Git LFS in place of the image; fetch the images with `git lfs pull`")
	}
	if f == nil {
		if kind := disk.Archive(head); kind != "" {
			return nil, fmt.Errorf("it is %s in place of an image; unpack it", kind)
		}
		var names []string
		for _, f := range formats {
			if f.decode != nil {
				names = append(names, f.name)
			}
		}
		if strings.HasPrefix(http.DetectContentType(head), "text/html") {
			return nil, errors.New("it is a web page in place of an image; download the image again")
		}
		return nil, fmt.Errorf("it is none of %s; convert it", strings.Join(names, ", "))
	}
	if f.decode == nil {
		return nil, fmt.Errorf("it is %s, which is not supported; convert it to JPEG or PNG", f.name)
	}
	return f, nil
}
