// Package gpurank is the GPU's part of a search: which searches it gets, and what it computes. Package ranking has the host's part.
package gpurank

import (
	"errors"
	"fmt"
	"math"
	"os"
)

// Device is an accelerator that compares queries with a gallery.
type Device interface {
	// IsGPU is false for a plugin that computes on the CPU, where the host's search is far faster.
	IsGPU() bool
	// Hold uploads the gallery of a search. It returns ErrNoRoom if the device cannot spare Shape.Bytes.
	Hold(Shape, Rows) (Gallery, error)
}

// ErrNoRoom is the error of Device.Hold.
var ErrNoRoom = errors.New("the GPU has no room for the gallery")

// Gallery is on a device, which computes inner products in float32, and adds in any order. A row with the query's label or ID has the
// similarity -Inf. Both searches run the same program, and wait for it. One goroutine may use a Gallery at a time.
type Gallery interface {
	// Count writes a Tally for each window of a block.
	Count(dst []Tally, b Block) error
	// Similarities writes those of the first Shown queries of a block with all rows.
	Similarities(dst []float32, b Block) error
	// Release frees the rows.
	Release()
}

// Rows are embeddings, each with a label, an ID and a group. A query is not compared with a row that shares one of the three.
type Rows struct {
	X      []float32
	Labels []int32
	IDs    []int64
	Groups []int64
}

// Block has Shape.Queries rows, each with Shape.Matches windows of similarities. A window includes its ends.
type Block struct {
	Rows
	Lower, Upper []float32
}

// Tally has the numbers of gallery rows above a window and in it, and the first and the last of those in it.
type Tally struct{ Above, Near, First, Last int32 }

// Shown is the number of queries whose similarities a device gives out at a time.
const Shown = 32

// Shape is all that the program of a search depends on.
type Shape struct {
	Gallery, Dim int
	Matches      int // the rows of the gallery's largest class
}

// Queries is the size of a block. Its similarities take 64 MiB, unless the gallery is small or very large.
func (s Shape) Queries() int {
	const similarities, most = 1 << 24, 256
	return min(most, max(Shown, similarities/s.Gallery/Shown*Shown))
}

// Bytes is the device's memory for a search: the rows with their labels and IDs, a block's similarities before and after they are
// masked, those that it gives out, a byte for each window and row, and an allowance for partial counts and cuBLAS.
func (s Shape) Bytes() int64 {
	const allowance = 64 << 20
	rows := int64(s.Gallery+s.Queries()) * int64(4*s.Dim+4+8+8)
	forEachRow := 4*(2*s.Queries()+Shown) + s.Queries()*s.Matches
	return rows + int64(s.Gallery)*int64(forEachRow) + allowance
}

const (
	// mostMatches bounds a class, since a device compares each similarity with each match.
	mostMatches = 32
	// leastPairs take the host a fraction of a second, and so less than compiling the program.
	leastPairs = 1 << 24
	// mostDim keeps the bound on the rounding linear in the dimension.
	mostDim = 1 << 16
)

// Search describes an evaluation, over all workers.
type Search struct {
	Shape
	Queries  int
	Episodes bool // of few-shot classification
	OnGPU    bool // see Device.IsGPU
}

// EnvPlace names the variable that overrides where an engine with accelerators ranks.
const EnvPlace = "METRIX_XLA_RANKING"

// Place is a value of that variable.
type Place string

// The places. Results do not depend on them.
const (
	Fastest  Place = ""
	OnHost   Place = "host"
	OnDevice Place = "device" // also on a CPU, and for a small search
)

// Wanted reads the variable.
func Wanted() (Place, error) {
	switch p := Place(os.Getenv(EnvPlace)); p {
	case Fastest, OnHost, OnDevice:
		return p, nil
	default:
		return Fastest, fmt.Errorf("%s is %q; set it to %s or %s, or unset it", EnvPlace, p, OnHost, OnDevice)
	}
}

// WhyOnHost returns the reason for which a device does not get a search, or "" if it does.
func (s Search) WhyOnHost(wanted Place) string {
	forced := wanted == OnDevice
	switch {
	case wanted == OnHost:
		return EnvPlace + " says so"
	case !s.OnGPU && !forced:
		return "the device is no GPU"
	case s.Queries == 0 || s.Gallery == 0 || int64(s.Queries)*int64(s.Gallery) < leastPairs && !forced:
		return "the search is small"
	case s.Episodes:
		return "the search has episodes"
	case s.Matches > mostMatches:
		return fmt.Sprintf("a class has more than %d images", mostMatches)
	case s.Dim > mostDim || int64(s.Gallery)*int64(max(s.Dim, Shown*s.Matches)) > math.MaxInt32:
		return "the gallery is too large for one program"
	}
	return ""
}
