package codec

import (
	"bytes"
	"encoding/binary"
	"errors"
	"image"
	"image/draw"
	"io"
	"path"
	"strings"

	"golang.org/x/image/riff"
	"golang.org/x/image/webp"
)

// DecodeWebP decodes a WebP file, or the first frame of an animated one.
//
// Lossy files hold luma from 16 to 235 and halved chroma, as video does. The decoder returns them as an image.YCbCr, whose
// luma is taken to go from 0 to 255: black would become dark gray. They are therefore converted here.
func DecodeWebP(r io.Reader) (image.Image, error) {
	data, err := io.ReadAll(r)
	if err != nil {
		return nil, err
	}
	if frame := webpChunk(data, "ANMF"); frame != nil { // An animation has an ANMF chunk for each frame.
		return decodeFrame(data, frame)
	}
	return decodeStill(data)
}

// IsWebP reports whether a file has the extension .webp.
func IsWebP(name string) bool { return strings.EqualFold(path.Ext(name), ".webp") }

// decodeStill decodes a file without animation. It converts a lossy image to RGB, and keeps its alpha if it has one.
func decodeStill(data []byte) (image.Image, error) {
	img, err := webp.Decode(bytes.NewReader(data))
	switch img := img.(type) {
	case *image.YCbCr:
		return videoRGB(img), err
	case *image.NYCbCrA:
		rgb := videoRGB(&img.YCbCr)
		for y := range rgb.Rect.Dy() {
			row := rgb.Pix[y*rgb.Stride:]
			for x, a := range img.A[y*img.AStride:][:rgb.Rect.Dx()] {
				row[4*x+3] = a
			}
		}
		return rgb, err
	}
	return img, err
}

// decodeFrame decodes a frame of an animation, and draws it at its position on the canvas, whose size is in the file's header.
func decodeFrame(data, frame []byte) (image.Image, error) {
	// The head of a frame has five numbers of 3 bytes, and one byte of flags. The chunks of the frame's image follow it.
	const (
		xOffset, yOffset = 0, 3 // the position, in steps of 2 pixels
		sizeOffset       = 6    // the width and the height, each less 1
		durationOffset   = 12
		head             = 16
	)
	canvas, err := webp.DecodeConfig(bytes.NewReader(data))
	if err != nil {
		return nil, err
	}
	if len(frame) < head {
		return nil, errors.New("its first frame is cut off")
	}
	still := WebPChunks(frame[head:])
	if alpha := webpChunk(still, "ALPH"); alpha != nil { // A frame with alpha needs a VP8X header of its own.
		// The chunk has its name, its length of 10, the flag for alpha, three reserved bytes, and then the frame's width and height.
		vp8x := []byte("VP8X" + "\x0a\x00\x00\x00" + "\x10" + "\x00\x00\x00")
		vp8x = append(vp8x, frame[sizeOffset:durationOffset]...)
		still = WebPChunks(append(vp8x, frame[head:]...))
	}
	size, err := webp.DecodeConfig(bytes.NewReader(still))
	if err != nil {
		return nil, err
	}
	if size.Width > canvas.Width || size.Height > canvas.Height {
		return nil, errors.New("its first frame is larger than the image")
	}
	img, err := decodeStill(still)
	if err != nil {
		return nil, err
	}
	at := image.Pt(2*int24(frame[xOffset:]), 2*int24(frame[yOffset:]))
	out := image.NewNRGBA(image.Rect(0, 0, canvas.Width, canvas.Height))
	draw.Draw(out, img.Bounds().Add(at), img, image.Point{}, draw.Src)
	return out, nil
}

func int24(b []byte) int { return int(b[0]) | int(b[1])<<8 | int(b[2])<<16 }

// WebPChunks wraps some chunks in a RIFF header, which makes them a WebP file.
func WebPChunks(chunks []byte) []byte {
	file := binary.LittleEndian.AppendUint32([]byte("RIFF"), uint32(4+len(chunks)))
	return append(append(file, "WEBP"...), chunks...)
}

// webpChunk returns the content of the first chunk of a kind, nil if there is none or the file is damaged before it.
func webpChunk(data []byte, kind string) []byte {
	_, chunks, err := riff.NewReader(bytes.NewReader(data))
	for err == nil {
		var id riff.FourCC
		var content io.Reader
		id, _, content, err = chunks.Next()
		if err == nil && string(id[:]) == kind {
			if found, err := io.ReadAll(content); err == nil {
				return found
			}
		}
	}
	return nil
}

// videoRGB converts an image with the range of video (ITU-R BT.601). Each colour sample is the mean of the four chroma
// samples around it, of which the nearest counts 9, the next two 3 and the last 1 of 16. With these whole numbers, the
// result has the bits of libwebp, and so of Pillow and browsers.
func videoRGB(img *image.YCbCr) *image.NRGBA {
	w, h := img.Rect.Dx(), img.Rect.Dy()
	out := image.NewNRGBA(image.Rect(0, 0, w, h))
	lastX, lastY := (w-1)/2, (h-1)/2 // the last column and row of chroma
	for y := range h {
		// near and far are the offsets of the nearest and the second nearest row of chroma. i and j below are the same for columns.
		// Row y/2 is the nearest. y%2*2-1 is -1 for an even y and +1 for an odd one, which leads to the second nearest.
		near, far := y/2*img.CStride, min(max(y/2+y%2*2-1, 0), lastY)*img.CStride
		luma, dst := img.Y[y*img.YStride:][:w], out.Pix[y*out.Stride:][:4*w]
		for x := range w {
			i, j := x/2, min(max(x/2+x%2*2-1, 0), lastX)
			blend := func(c []byte) int32 {
				return (9*int32(c[near+i]) + 3*int32(c[near+j]) + 3*int32(c[far+i]) + int32(c[far+j]) + 8) >> 4
			}
			cb, cr := blend(img.Cb), blend(img.Cr)
			// Factors are 1.164, 1.596, 0.391, 0.813 and 2.018 in units of 1/16384, offsets in units of 1/64.
			l := int32(luma[x]) * 19077 >> 8
			p := dst[4*x:][:4]
			p[0] = clamp64(l + cr*26149>>8 - 14234)
			p[1] = clamp64(l - cb*6419>>8 - cr*13320>>8 + 8708)
			p[2] = clamp64(l + cb*33050>>8 - 17685)
			p[3] = 255
		}
	}
	return out
}

// clamp64 converts a value in units of 1/64 to 8 bits, rounding down and clamping.
func clamp64(v int32) uint8 { return uint8(min(max(v>>6, 0), 255)) }
