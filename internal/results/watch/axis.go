package watch

import (
	"math"
	"strconv"

	"gonum.org/v1/plot"
)

// Axis is a linear axis. NewAxis makes its range finite and wide enough for distinct tick labels.
type Axis struct{ Min, Max float64 }

const (
	// largest bounds the magnitude of a plotted value, so that differences do not overflow. Below its reciprocal, values count as zero.
	largest = 1e300
	// flat is the relative range below which a series is drawn as constant. Labels have four significant digits.
	flat = 5e-3
)

// plottable reports whether a value's magnitude is at most largest. It is false for NaN and infinite values too.
func plottable(v float64) bool { return math.Abs(v) <= largest }

// NewAxis returns an axis that holds all plottable values.
func NewAxis(values []float64) Axis {
	lo, hi := math.Inf(1), math.Inf(-1)
	for _, v := range values {
		if plottable(v) {
			lo, hi = min(lo, v), max(hi, v)
		}
	}
	size := max(-lo, hi) // the largest magnitude, or -Inf if there are no values
	switch {
	case size < 1/largest: // All values count as zero, or there are none.
		return Axis{min(lo, 0), 1}
	case hi-lo < flat*size: // A constant series is drawn in the middle.
		return Axis{lo - size/10, hi + size/10}
	}
	return Axis{lo, hi}
}

// at returns the coordinate of a value on an axis that is drawn between the coordinates from and to.
func (a Axis) at(v, from, to float64) float64 {
	return from + plot.LinearScale{}.Normalize(a.Min, a.Max, v)*(to-from)
}

// Ticks returns the labelled ticks. gonum's search has absolute tolerances, so it is given a range between 1 and 10.
func (a Axis) Ticks() (ticks []plot.Tick) {
	unit := math.Pow10(int(math.Floor(math.Log10(a.Max - a.Min))))
	for _, t := range (plot.DefaultTicks{}).Ticks(a.Min/unit, a.Max/unit) {
		if t.IsMinor() {
			continue
		}
		v := math.Round(t.Value*1e6) / 1e6 * unit // Rounding keeps a tick at 0 from reading 1e-17.
		ticks = append(ticks, plot.Tick{Value: v, Label: label(v)})
	}
	return ticks
}

// label writes the value of a tick with up to four significant digits, such as 0.25 or 12.5k.
func label(v float64) string {
	switch size := math.Abs(v); {
	case size == 0: // also -0
		return "0"
	case size >= 1e4 && size < 1e7:
		return strconv.FormatFloat(v/1e3, 'g', 4, 64) + "k"
	}
	return strconv.FormatFloat(v, 'g', 4, 64)
}
