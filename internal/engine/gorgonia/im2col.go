package gorgonia

import "github.com/metrixml/metrix/model"

// This file has im2col, which lays out an image's patches as the columns of a matrix, and its transpose col2im for the backward pass.
// The methods are called columns and image. Along an axis, the kernel's position k at the output position o sees the input position
// o*stride - pad + k. A plane is one channel of the image. A "row" in the names below is a row of the matrix, not an image.

// window is the geometry of a convolution: the shapes of one image's input and output, and the square kernel's side, stride and padding.
type window struct {
	in, out             model.Shape
	kernel, stride, pad int
}

// depth is the number of input values under one output position.
func (w window) depth() int { return w.in.C * w.kernel * w.kernel }

// area is the number of output positions.
func (w window) area() int { return w.out.H * w.out.W }

// pointwise says that the columns of an image are the image itself.
func (w window) pointwise() bool { return w.kernel == 1 && w.stride == 1 && w.pad == 0 }

// insideRange returns the range [lo, hi) of output positions along one axis at which the kernel's position k falls into the input, and
// not into the padding. The range may be empty.
func (w window) insideRange(k, inLength, outLength int) (lo, hi int) {
	// The input position is within [0, inLength) if o*stride is from leastOffset to mostOffset. lo rounds up, and hi rounds down.
	if leastOffset := w.pad - k; leastOffset > 0 {
		lo = (leastOffset + w.stride - 1) / w.stride
	}
	hi = outLength
	if mostOffset := inLength - 1 + w.pad - k; mostOffset < 0 {
		hi = 0
	} else {
		hi = min(hi, mostOffset/w.stride+1)
	}
	return min(lo, hi), hi
}

// tap is one position of the kernel, in any channel.
type tap struct {
	y0, y1, x0, x1  int // the output positions [y0, y1) x [x0, x1) at which the tap falls into the input
	firstInputIndex int // the index in a channel of the input that the tap sees at (y0, x0)
}

// tapAt returns the tap with the row-major index k. It is zero if the tap sees padding only.
func (w window) tapAt(k int) (t tap) {
	ky, kx := k/w.kernel, k%w.kernel
	t.y0, t.y1 = w.insideRange(ky, w.in.H, w.out.H)
	t.x0, t.x1 = w.insideRange(kx, w.in.W, w.out.W)
	if t.y0 == t.y1 || t.x0 == t.x1 {
		return tap{}
	}
	t.firstInputIndex = (t.y0*w.stride-w.pad+ky)*w.in.W + t.x0*w.stride - w.pad + kx
	return t
}

// columns writes the patches of one image x into cols, a depth x area matrix: row (c, ky, kx) holds
// the value that tap (ky, kx) of channel c sees at each output position. A convolution is then one
// product of the weight and cols.
func (w window) columns(cols, x []float32) {
	taps, area, planeSize := w.kernel*w.kernel, w.area(), w.in.H*w.in.W
	for k := range taps {
		t := w.tapAt(k)
		for c := range w.in.C {
			w.columnRow(cols[(c*taps+k)*area:][:area], x[c*planeSize:][:planeSize], &t)
		}
	}
}

// columnRow writes to dst what the tap t sees of one channel at each output position, with zeros for the padding.
func (w *window) columnRow(dst, plane []float32, t *tap) {
	width, stride := w.out.W, w.stride
	if stride == 1 && width == w.in.W && t.y1 > 0 { // y1 is 0 for a tap that sees only padding.
		shiftedRow(dst, plane, width, t)
		return
	}
	clear(dst)
	for oy := t.y0; oy < t.y1; oy++ {
		line := dst[oy*width+t.x0 : oy*width+t.x1]
		at := t.firstInputIndex + (oy-t.y0)*stride*w.in.W
		if stride == 1 {
			copy(line, plane[at:])
			continue
		}
		for i := range line {
			line[i] = plane[at+i*stride]
		}
	}
}

// shiftedRow is columnRow for a convolution with stride 1 that keeps the width. Input and output positions then differ by a constant,
// so one copy shifts the whole plane. The padding is cleared afterwards.
func shiftedRow(dst, plane []float32, width int, t *tap) {
	// lo is the first output position at which the tap sees the input, and hi is just behind the last.
	lo, hi := t.y0*width+t.x0, (t.y1-1)*width+t.x1
	clear(dst[:lo])
	copy(dst[lo:hi], plane[t.firstInputIndex:])
	clear(dst[hi:])
	// Counted from lo, each line has x1 - x0 right values. The rest of its width belongs to the padding, but has got values from the
	// edges of the input. Each such column is cleared in all lines.
	for column := t.x1 - t.x0; column < width; column++ {
		for i := lo + column; i < hi; i += width {
			dst[i] = 0
		}
	}
}

// image is the transpose of columns: it adds every value of cols to the position of x that it came
// from, in the order of the taps. x is overwritten.
func (w window) image(x, cols []float32) {
	clear(x)
	taps, area, planeSize := w.kernel*w.kernel, w.area(), w.in.H*w.in.W
	for k := range taps {
		t := w.tapAt(k)
		for c := range w.in.C {
			w.imageRow(x[c*planeSize:][:planeSize], cols[(c*taps+k)*area:][:area], &t)
		}
	}
}

// imageRow is the transpose of columnRow: it adds src to the positions of one channel that the tap t sees.
func (w *window) imageRow(plane, src []float32, t *tap) {
	width, stride := w.out.W, w.stride
	for oy := t.y0; oy < t.y1; oy++ {
		line := src[oy*width+t.x0 : oy*width+t.x1]
		at := t.firstInputIndex + (oy-t.y0)*stride*w.in.W
		if stride == 1 {
			dst := plane[at : at+len(line)]
			for i, v := range line {
				dst[i] += v
			}
			continue
		}
		for i, v := range line {
			plane[at+i*stride] += v
		}
	}
}
