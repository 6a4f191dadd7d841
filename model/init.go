package model

import (
	"math"

	"github.com/metrixml/metrix/internal/numeric/random"
)

// Start says how a parameter or a running statistic is initialised.
type Start int

const (
	// Zero fills with 0.
	Zero Start = iota
	// One fills with 1.
	One
	// Kaiming draws from a normal distribution with variance 2 / fan_out, where fan_out is the
	// first extent of the shape times those after the second (He et al. 2015, as torchvision does).
	Kaiming
	// Small draws from a normal distribution with standard deviation 0.02, as vision transformers are initialised.
	Small
	// Three fills with 3, the initial exponent of GeM.
	Three
	// Uniform draws from [-1, 1] / sqrt(fan_in), as PyTorch initialises linear layers. A bias takes the fan_in of the weight before it.
	Uniform
)

// Init fills the two flat blocks with the network's starting values. A parameter's values depend on
// seed and on the parameter's number only. It panics if a block is shorter than the network needs.
func (n *Network) Init(params, buffers []float32, seed uint64) {
	fanIn := 1
	for i, p := range n.Params {
		if len(p.Shape) > 1 { // A bias keeps the fan-in of the weight before it.
			fanIn = p.Size / p.Shape[0]
		}
		p.fill(p.Slice(params), fanIn, random.Of(seed, random.Init, uint64(n.First+i)))
	}
	for _, p := range n.Buffers {
		p.fill(p.Slice(buffers), 1, nil)
	}
}

// fill initialises the view p. Only Uniform needs fanIn. r may be nil if nothing is drawn.
func (p Param) fill(dst []float32, fanIn int, r *random.Rand) {
	switch p.Start {
	case Zero:
		clear(dst)
	case One:
		for i := range dst {
			dst[i] = 1
		}
	case Three:
		for i := range dst {
			dst[i] = 3
		}
	case Kaiming:
		normal(dst, r, math.Sqrt(2/float64(p.fanOut())))
	case Small:
		normal(dst, r, 0.02)
	case Uniform:
		bound := 1 / math.Sqrt(float64(fanIn))
		for i := range dst {
			dst[i] = float32(r.Range(-bound, bound))
		}
	}
}

func normal(dst []float32, r *random.Rand, deviation float64) {
	for i := range dst {
		dst[i] = float32(deviation * r.Norm())
	}
}

func (p Param) fanOut() int {
	fan := 1
	for i, d := range p.Shape {
		if i != 1 {
			fan *= d
		}
	}
	return fan
}
