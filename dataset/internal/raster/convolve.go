package raster

// This file has the two passes of a Resampler, along x and along y. Their results have 4 bytes for each pixel, and the last is 0.

// convolveXPlain resizes a row whose pixels take step bytes.
func convolveXPlain(dst, src []byte, step int, t *Taps) {
	for i, first := range t.First {
		r, g, b := int32(WeightOne/2), int32(WeightOne/2), int32(WeightOne/2)
		at := int(first) * step
		for _, w := range t.of(i) {
			p := src[at : at+3 : at+3]
			r, g, b = r+int32(p[0])*w, g+int32(p[1])*w, b+int32(p[2])*w
			at += step
		}
		*(*[4]byte)(dst[4*i:]) = [4]byte{clip8(r), clip8(g), clip8(b)}
	}
}

// convolveYPlain writes the weighted sum of some rows.
func convolveYPlain(dst []byte, rows [][]byte, weights []int32) {
	for at := 0; at < len(dst); at += 4 {
		r, g, b := int32(WeightOne/2), int32(WeightOne/2), int32(WeightOne/2)
		for k, w := range weights {
			p := rows[k][at : at+3 : at+3]
			r, g, b = r+int32(p[0])*w, g+int32(p[1])*w, b+int32(p[2])*w
		}
		*(*[4]byte)(dst[at:]) = [4]byte{clip8(r), clip8(g), clip8(b)}
	}
}

func clip8(sum int32) uint8 { return uint8(min(max(sum>>weightBits, 0), 255)) }
