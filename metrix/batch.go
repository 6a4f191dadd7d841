package metrix

import (
	"math"

	"github.com/metrixml/metrix/internal/message/errprefix"
	"github.com/metrixml/metrix/internal/numeric/classorder"
)

// Batch is the global batch of one step: the rows of all workers, in the same order everywhere.
type Batch struct {
	Embeddings []float32 // B x Dim, unit rows
	Labels     []int32   // B class numbers; with proxies, 0 <= label < C
	Dim        int
	Proxies    []float32 // C x Dim, not normalised: the loss does that; only for forms that use proxies
	// Sampled, if not nil, says that Proxies has the proxies of only a sample of the classes (Partial FC). Labels are then indices into
	// Sampled, which has the class numbers that Form.Margin and Neighbors.Class use.
	Sampled []int32

	// Memory holds M x Dim unit rows of earlier steps (cross-batch memory, Wang et al. 2020) and
	// MemoryLabels their classes. These rows are candidates of every anchor, positives or negatives like
	// rows of the batch, but are not anchors, and get no gradient. They cost twice A x M x Dim multiply-adds
	// and twice A x M floats, where A counts the rows of the classes in the range of anchors (or its proxies). They
	// are read in place, never copied.
	Memory       []float32
	MemoryLabels []int32

	// ByClass numbers the rows class by class, in the order of the classes' first rows, wherever rows are divided: into ranges of
	// anchors, and into Mix.Blocks. Set it if the rows of a class are not adjacent, since a range costs as much as all rows of the
	// classes that it touches. The sum over all ranges is the same. Ranges of a form with proxies are not affected.
	ByClass bool
}

// order returns the order in which the rows are divided into ranges and blocks. nil is the batch's own order.
func (b Batch) order() classorder.Order {
	if !b.ByClass {
		return nil
	}
	return classorder.Of(b.Labels)
}

// Size returns B.
func (b Batch) Size() int { return len(b.Labels) }

// Classes returns C, the number of proxies.
func (b Batch) Classes() int { return len(b.Proxies) / max(b.Dim, 1) }

// Gradient receives gradients; Evaluate adds into it, so that ranges of anchors can be summed in
// place. A nil field is skipped; with both nil only the value is computed.
type Gradient struct {
	Embeddings []float32 // B x Dim
	Proxies    []float32 // C x Dim, with respect to the raw proxies
	Mixed      []float32 // V x Dim, with respect to the V mixes in Mix.Rows.Embeddings; includes Mix.Weight, w
}

// Value is a range of anchors' share of the loss of the global batch: the shares of ranges that
// cover all anchors add up to the loss.
type Value struct {
	Clean float64 // mean of l(a)
	Mixed float64 // mean of lm(a), before its weight w
	Total float64 // Clean + w Mixed
}

// NumAnchors returns how many anchors the form has on a batch: B, or C where proxies are anchors.
func NumAnchors(f Form, b Batch) int {
	if f.Anchors == Proxy {
		return b.Classes()
	}
	return b.Size()
}

// unitTolerance is how far from 1 the norm of a row may be: rounding of half-precision engines
// stays below it, a forgotten normalisation does not.
const unitTolerance = 2e-2

// checkUnit refuses rows that are not of unit length.
func checkUnit(what string, x []float32, dim int) (err error) {
	squaredNorms(dense(x, len(x)/dim, dim), func(i int, _ []float32, squared float64) {
		if err != nil { // Only the first faulty row is reported.
			return
		}
		switch norm := math.Sqrt(squared); {
		case math.IsNaN(norm):
			err = errprefix.Metrix.Errorf("%s row %d is not a number; training has diverged, lower the learning rate or clip gradients", what, i)
		case math.Abs(norm-1) > unitTolerance:
			err = errprefix.Metrix.Errorf("%s row %d has norm %v; rows must have unit length, call Normalize first", what, i, norm)
		}
	})
	return err
}

// checkProxies refuses proxies without a direction.
func (b Batch) checkProxies() (err error) {
	squaredNorms(dense(b.Proxies, b.Classes(), b.Dim), func(c int, _ []float32, squared float64) {
		hasDirection := squared > 0 && !math.IsInf(squared, 1) // This is false for NaN too.
		if err == nil && !hasDirection {
			err = errprefix.Metrix.Errorf("proxy %d has squared norm %v; it must be positive and finite", c, squared)
		}
	})
	return err
}
