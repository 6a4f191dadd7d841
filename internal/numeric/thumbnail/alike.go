package thumbnail

// Two images are near-duplicates if they keep within three limits. The contrast of an image is the root mean square (RMS) of the
// differences between neighbouring cells, and the lower contrast of the two images counts. Unlike the variance, it hardly grows with
// uneven lighting that both images share. A blank image has no contrast, and matches no other image. bench/duplicates measures
// what these limits find.
const (
	maxBrightnessGap = 8  // The mean brightnesses of the images may differ by this many grey levels.
	contrastPercent  = 15 // The RMS difference of their brightnesses, less those means, stays below this percentage of the contrast.
	colourLeeway     = 3  // The RMS difference of their chromas may be this many levels, or the same percentage of the chroma's contrast.
)

// profile is a thumbnail with the statistics that each comparison needs.
//
// Brightnesses are compared in fine units, and one grey level is unitsPerGreyLevel (16) of them. A thumbnail stores the brightness of a
// cell (luma) as a number of steps above its least brightness. Thumbnail.step returns the size of one step in fine units.
type profile struct {
	*Thumbnail
	mean int64 // mean is the mean brightness above the least brightness, in fine units.
	// patternLimit and colourLimit bound the sums of squared differences of brightness and of chroma.
	patternLimit, colourLimit int64
}

func profileOf(t *Thumbnail) profile {
	p := profile{Thumbnail: t}
	var steps int64
	for _, value := range t.luma() {
		steps += int64(value)
	}
	p.mean = (steps*t.step() + cells/2) / cells // Adding half the divisor rounds to the nearest.
	// The limits are sums of squares, so the step and the percentage are squared too.
	p.patternLimit = t.step() * t.step() * squaredContrast(t.luma()[:], side) * contrastPercent * contrastPercent / (100 * 100)
	// The chroma has two planes, Cb and Cr, of colourCells each.
	colour := squaredContrast(t.chroma()[:colourCells], side/2) + squaredContrast(t.chroma()[colourCells:], side/2)
	p.colourLimit = max(2*colourCells*colourLeeway*colourLeeway, colour*contrastPercent*contrastPercent/(100*100))
	return p
}

// squaredContrast returns the square of the contrast of n x n cells, times their number.
func squaredContrast(plane []uint8, n int) (sum int64) {
	for line := range n {
		for k := 1; k < n; k++ {
			across := int64(plane[line*n+k]) - int64(plane[line*n+k-1])
			down := int64(plane[k*n+line]) - int64(plane[(k-1)*n+line])
			sum += across*across + down*down
		}
	}
	// The mean over the 2 n (n-1) pairs of neighbours is multiplied by the n^2 cells.
	return sum * int64(n) / int64(2*(n-1))
}

// pattern returns the brightness of a cell less the mean, in fine units.
func (p *profile) pattern(cell int) int64 { return int64(p.luma()[cell])*p.step() - p.mean }

// alike reports whether two images are near-duplicates.
func alike(a, b *profile) bool {
	brightnessGap := a.minBrightness() + a.mean - b.minBrightness() - b.mean
	if max(brightnessGap, -brightnessGap) > maxBrightnessGap*unitsPerGreyLevel {
		return false
	}
	// Each cell spends its squared difference from a budget. The images differ once that is used up.
	budget := min(a.patternLimit, b.patternLimit)
	for k := 0; k < cells && budget > 0; k++ {
		const stride = 103 // An odd stride visits every cell, and soon reaches all parts of the image, so most comparisons end early.
		cell := k * stride % cells
		d := a.pattern(cell) - b.pattern(cell)
		budget -= d * d
	}
	if budget <= 0 {
		return false
	}
	budget = min(a.colourLimit, b.colourLimit)
	for cell, value := range a.chroma() {
		d := int64(value) - int64(b.chroma()[cell])
		budget -= d * d
	}
	return budget >= 0
}
