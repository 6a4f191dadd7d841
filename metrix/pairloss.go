package metrix

import (
	"cmp"
	"math"
)

// PairLoss is the generalised loss as data, which the host and the engine xla both evaluate and differentiate:
//
//	l(a) = Outer( Positive over the positives of a + Negative over its negatives )
//
// A Form has the same loss as Go functions, which cannot run on a GPU. In the notation of the package comment, Outer is tau, an
// Aggregate is sigma, and a Term is rho.
type PairLoss struct {
	Positive, Negative PairSum
	Outer              Outer
	// Mine keeps only the hard pairs, which MultiSimilarityMiner selects with the margin Epsilon.
	Mine    bool
	Epsilon float64
}

// PairSum is Scale x Aggregate( SUM Term( Slope (s - Shift) ) ) over pairs with similarities s.
type PairSum struct {
	Term         Term
	Slope, Shift float64
	Aggregate    Aggregate
	Scale        float64 // 0 means 1
}

// Term is the function rho of a PairSum.
type Term int

// The terms, of x = Slope (s - Shift).
const (
	TermLinear        Term = iota // x
	TermHinge                     // max(x, 0)
	TermExp                       // e^x
	TermDistanceHinge             // max(x, 0) with the Euclidean distance of unit rows in place of s
)

// Aggregate is the function sigma of a PairSum.
type Aggregate int

// The aggregates, of a sum x.
const (
	AggregateSum   Aggregate = iota // x
	AggregateLog1p                  // log(1 + x)
	AggregateLog                    // log x, and 0 if there are no terms
)

// Outer is the function tau of a PairLoss.
type Outer int

// The outer functions.
const (
	OuterIdentity Outer = iota // x
	OuterHinge                 // max(x, 0)
	OuterSoftplus              // log(1 + e^x)
)

// SetPairLoss sets Tau, Positive, Negative and Miner of a form from data. Unlike a form of arbitrary functions, it then runs on GPUs, too.
func (f *Form) SetPairLoss(l PairLoss) {
	f.pairs = &l // The method PairLoss returns this.
	f.Positive, f.Negative = l.Positive.toPart(), l.Negative.toPart()
	f.Miner = nil
	// OuterIdentity is not in the map, because a nil Tau is the identity.
	f.Tau = map[Outer]Scalar{OuterHinge: Hinge(1, 0), OuterSoftplus: softplus}[l.Outer] // Hinge(1, 0) is max(x, 0).
	if l.Mine {
		f.Miner = MultiSimilarityMiner(l.Epsilon)
	}
}

// toPart returns the functions Rho and Sigma that the data describes. Each returns its value and its derivative.
func (s PairSum) toPart() Part {
	// The line serves both TermLinear and TermExp, because the Rho of an Exponential part is the exponent.
	p := Part{Rho: Line(s.Slope, s.Shift), Exponential: s.Term == TermExp, Sigma: Identity}
	scale := cmp.Or(s.Scale, 1)
	hinge := Hinge(s.Slope, s.Shift)
	switch s.Term {
	case TermHinge:
		p.Rho = hinge
	case TermDistanceHinge:
		p.Rho = func(similarity float64) (float64, float64) {
			distance, dDistance := euclidean(similarity) // The distance of unit rows is sqrt(2 - 2 similarity).
			y, dy := hinge(distance)
			return y, dy * dDistance
		}
	}
	switch {
	case s.Aggregate == AggregateLog1p:
		p.Sigma = LogOnePlus(scale)
	case s.Aggregate == AggregateLog:
		p.Sigma = Log(scale)
	case scale != 1: // AggregateSum, which keeps Identity if there is nothing to scale
		p.Sigma = func(x Sum) (float64, float64) {
			y, dy := Identity(x)
			return scale * y, scale * dy
		}
	}
	return p
}

// PairLoss returns the data that SetPairLoss was given. It reports false if there is no such data, or if functions of the form have
// been replaced since. It detects a replacement by comparing the functions' values at some points.
func (f Form) PairLoss() (PairLoss, bool) {
	if f.pairs == nil || f.Listwise != nil { // A Listwise takes the place of the two parts.
		return PairLoss{}, false
	}
	var rebuilt Form
	rebuilt.SetPairLoss(*f.pairs)
	for s := -1.0; s <= 1; s += 1.0 / 16 {
		if f.valuesAt(s) != rebuilt.valuesAt(s) {
			return PairLoss{}, false
		}
	}
	return *f.pairs, true
}

// formValues has a value of each function of a form, so that two forms can be compared with ==.
type formValues struct {
	parts [2]struct { // the positive and the negative part
		rho, sigma  float64
		exponential bool
	}
	tau                            float64
	positivesBelow, negativesAbove float64 // the miner's thresholds, or 0 without a miner
}

// valuesAt evaluates all functions of a form at points that follow from a similarity.
// The points are arbitrary. They only have to tell different functions apart.
func (f Form) valuesAt(s float64) (v formValues) {
	for i, p := range []Part{f.Positive, f.Negative} {
		v.parts[i].rho, _ = p.Rho(s)
		v.parts[i].sigma, _ = p.Sigma(Sum{Value: math.Exp(8 * s)})
		v.parts[i].exponential = p.Exponential
	}
	v.tau, _ = f.tau(32 * s) // The method tau is Tau, or the identity if that is nil.
	if f.Miner != nil {
		// The arguments stand for the least and the greatest similarity of the positives, and then of the negatives.
		v.positivesBelow, v.negativesAbove = f.Miner(s, s+0.5, s-0.25, s+0.125)
	}
	return v
}
