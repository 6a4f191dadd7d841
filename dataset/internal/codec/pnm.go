package codec

import (
	"bytes"
	"errors"
	"fmt"
	"image"
	"image/color"
	"io"
	"strconv"
)

// pnm reads the parts of a PGM or PPM file: P2, P3 (numbers as text), P5 or P6 (binary); width, height and the value that
// means white; then the samples. Blanks separate the parts, and comments go from # to the end of the line.
type pnm struct {
	rest          []byte // bytes that have not been read yet
	kind          byte   // digit after the P
	width, height int
	white         int // sample value that means white
	channels      int // samples of a pixel, 1 or 3
}

// openPNM reads the header of a file.
func openPNM(r io.Reader) (*pnm, error) {
	const maxSide, maxWhite = 1 << 24, 1<<16 - 1
	data, err := io.ReadAll(r)
	if err != nil {
		return nil, err
	}
	if len(data) < 2 {
		return nil, io.ErrUnexpectedEOF
	}
	p := &pnm{rest: data[2:], kind: data[1], channels: 1}
	if p.kind == '3' || p.kind == '6' {
		p.channels = 3
	}
	for _, field := range []struct {
		dst *int
		max int
	}{{&p.width, maxSide}, {&p.height, maxSide}, {&p.white, maxWhite}} {
		*field.dst, err = p.number(field.max)
		if err != nil {
			return nil, err
		}
		if *field.dst == 0 {
			return nil, errors.New("its width, height or largest value is 0")
		}
	}
	return p, nil
}

// number consumes a number, with the blanks and comments before it.
func (p *pnm) number(largest int) (int, error) {
	for {
		p.rest = bytes.TrimLeft(p.rest, " \t\r\n\v\f")
		if !bytes.HasPrefix(p.rest, []byte("#")) {
			break
		}
		_, p.rest, _ = bytes.Cut(p.rest, []byte("\n"))
	}
	end := 0
	for end < len(p.rest) && end < 9 && p.rest[end] >= '0' && p.rest[end] <= '9' {
		end++
	}
	n, err := strconv.Atoi(string(p.rest[:end]))
	if err != nil || n > largest {
		return 0, fmt.Errorf("it has %.60q in place of a number up to %d", p.rest[:min(end+1, len(p.rest))], largest)
	}
	p.rest = p.rest[end:]
	return n, nil
}

func pnmConfig(r io.Reader) (image.Config, error) {
	p, err := openPNM(r)
	if err != nil {
		return image.Config{}, err
	}
	model := color.RGBAModel
	if p.white == 0xffff { // Any other maximum says how many bits are in use, and is scaled to white.
		model = color.RGBA64Model
	}
	return image.Config{ColorModel: model, Width: p.width, Height: p.height}, nil
}

func decodePNM(r io.Reader) (image.Image, error) {
	p, err := openPNM(r)
	if err != nil {
		return nil, err
	}
	isText, sampleBytes := p.kind <= '3', 1
	if !isText {
		if p.white > 255 {
			sampleBytes = 2
		}
		p.rest = p.rest[min(1, len(p.rest)):] // the blank behind the last number
	}
	if samples := p.width * p.height * p.channels; len(p.rest) < samples*sampleBytes { // Text also needs at least one byte for each sample.
		return nil, io.ErrUnexpectedEOF
	}
	sample := func() (v int, err error) {
		if isText {
			v, err = p.number(p.white)
		} else {
			for _, b := range p.rest[:sampleBytes] {
				v = v<<8 | int(b)
			}
			p.rest = p.rest[sampleBytes:]
		}
		// This scales the sample to 16 bits, and keeps the high 8.
		return min(v, p.white) * 0xffff / p.white >> 8, err
	}
	img := image.NewRGBA(image.Rect(0, 0, p.width, p.height))
	for px := img.Pix; len(px) > 0; px = px[4:] {
		for i := range 3 {
			// In a grey file, green and blue repeat the only sample.
			px[i] = px[0]
			if i < p.channels {
				v, err := sample()
				if err != nil {
					return nil, err
				}
				px[i] = uint8(v)
			}
		}
		px[3] = 255
	}
	return img, nil
}
