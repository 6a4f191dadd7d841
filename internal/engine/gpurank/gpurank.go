// Package gpurank is the GPU's part of a search: which searches a GPU gets, and what it computes. Package ranking has the host's part.
// A search is the part of an evaluation that ranks a gallery of embeddings for each query.
//
// A query's matches are the gallery rows of its class. For each match, the host gives a window, a range of similarities. The GPU counts
// the rows of other classes whose similarity to the query lies above the window, and those whose similarity lies in it. A window is as
// wide as the GPU's rounding error, so the rows above it certainly precede the match. The host scores the rows in it itself.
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

// Gallery is a gallery on a device, which computes inner products in float32 and may add in any order. A row with the query's label,
// ID or group has the similarity -Inf. Count and Similarities run the same program, and wait for it. Only one goroutine at a time may
// use a Gallery.
type Gallery interface {
	// Count writes a Tally for each window of a block, in the order of Block.Lower.
	Count(dst []Tally, b Block) error
	// Similarities writes the similarities of the first Shown queries of a block to all gallery rows. The host needs them for
	// a window with more than two rows, since a Tally names only the first and the last.
	Similarities(dst []float32, b Block) error
	// Release frees the rows.
	Release()
}

// Rows are embeddings, each with a label, an ID and a group. A gallery row with the query's label, ID or group counts in no
// Tally, since only the rows of other classes are counted.
type Rows struct {
	X      []float32 // Shape.Dim values for each row
	Labels []int32   // the class of each row
	IDs    []int64   // identifies each image, so that a query does not find itself
	Groups []int64   // the group of related images to which each row belongs; without groups, the IDs
}

// Block is a block of Shape.Queries queries, each with Shape.Matches windows of similarities. The windows run from Lower to Upper,
// and include both ends.
type Block struct {
	Rows
	Lower, Upper []float32 // [Shape.Queries][Shape.Matches]
}

// Tally has the number of gallery rows above a window (Above) and in it (Near), and the indices of the first and the last row in it.
type Tally struct{ Above, Near, First, Last int32 }

// Shown is the number of queries whose similarities a device returns at a time.
const Shown = 32

// Shape is all that the program of a search depends on.
type Shape struct {
	Gallery, Dim int // number of the gallery's rows, and of the values in each
	Matches      int // number of rows in the gallery's largest class
}

// Queries returns the number of queries in a block. A block's similarities take 64 MiB, unless the gallery is small or very large.
func (s Shape) Queries() int {
	const similaritiesPerBlock, mostQueries = 1 << 24, 256
	fitting := similaritiesPerBlock / s.Gallery / Shown * Shown // rounded down to a multiple of Shown
	return min(mostQueries, max(Shown, fitting))
}

// Bytes returns the device memory that a search needs: the rows with their labels and IDs, a block's similarities before and after
// masking, the similarities that are returned, a byte for each window and row, and an allowance for partial counts and cuBLAS.
func (s Shape) Bytes() int64 {
	const allowance = 64 << 20
	// A row has a label of 4 bytes, and an ID and a group of 8 bytes each.
	embeddingBytes := int64(s.Gallery+s.Queries()) * int64(4*s.Dim+4+8+8)
	// A gallery row has two floats for each query of the block, one for each that is returned, and a byte for each window.
	bytesPerGalleryRow := 4*(2*s.Queries()+Shown) + s.Queries()*s.Matches
	return embeddingBytes + int64(s.Gallery)*int64(bytesPerGalleryRow) + allowance
}

const (
	// mostMatches bounds the size of a class, since a device compares each similarity with each match.
	mostMatches = 32
	// leastPairs is the smallest search for a device, in pairs of a query and a gallery row. The host ranks that many in a fraction
	// of a second, which is less than compiling the program takes.
	leastPairs = 1 << 24
	// mostDim bounds the dimension, so that the bound on the rounding error stays linear in it.
	mostDim = 1 << 16
)

// Search describes an evaluation, over all workers.
type Search struct {
	Shape
	Queries  int  // number of all queries; Shape.Queries is that of one block
	Episodes bool // the evaluation has episodes of few-shot classification
	OnGPU    bool // the device is a real GPU, and no plugin for the CPU (Device.IsGPU)
}

// EnvPlace names the environment variable that overrides whether an engine with accelerators ranks on the host or on a device.
const EnvPlace = "METRIX_XLA_RANKING"

// Place is a value of EnvPlace.
type Place string

// The places. Results do not depend on them.
const (
	Fastest  Place = "" // the default: WhyOnHost decides
	OnHost   Place = "host"
	OnDevice Place = "device" // even if the device is a CPU, or the search is small
)

// Wanted returns the Place that EnvPlace asks for.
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
	empty := s.Queries == 0 || s.Gallery == 0
	small := int64(s.Queries)*int64(s.Gallery) < leastPairs
	// The program has Dim values for each gallery row, and compares the row with each window of at least Shown queries.
	// Neither array may have more elements than an int32 counts.
	exceedsInt32 := int64(s.Gallery)*int64(max(s.Dim, Shown*s.Matches)) > math.MaxInt32
	switch {
	case wanted == OnHost:
		return EnvPlace + " says so"
	case !s.OnGPU && !forced:
		return "the device is no GPU"
	case empty || (small && !forced):
		return "the search is small"
	case s.Episodes:
		return "the search has episodes"
	case s.Matches > mostMatches:
		return fmt.Sprintf("a class has more than %d images", mostMatches)
	case s.Dim > mostDim || exceedsInt32:
		return "the gallery is too large for one program"
	}
	return ""
}
