package xla

import (
	"cmp"
	"errors"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/mixpool"
	"github.com/metrixml/metrix/metrix"
)

// A recipe's loss may be a weighted sum of a first term and up to engine.MostTerms further terms (engine.LossSum). The first term has
// the number 0 (loss.term), and only it sees the mixes. Its comparison holds those of the further terms.
//
// Each further term is a comparison with programs of its own. It reads the embeddings that the first term has on the device, and adds
// its gradient to the same exact sum.
//
// A comparison's four factors scale the positive and the negative part of its loss, clean and mixed. The host computes them from the
// labels, unless they depend on a count of non-zero summands (comparison.needsCounts). They are then zero until that count is known.
//
// An engine.Comparison is the caller's input: the batch, the step's mixup and the worker's shards. The type loss is one term as the
// replica has prepared it, and its field host is the same term on the host.

// newComparison returns the comparison of the replica's loss, with the comparisons of its further terms.
func newComparison(r *replica, c engine.Comparison) *comparison {
	x := comparisonWithoutFactors(r, c)
	for _, term := range append([]*comparison{x}, x.furtherTerms...) {
		var factors [4]float64
		if !term.needsCounts {
			factors = term.loss.host.Factors(term.Batch, term.Mix)
		}
		term.setFactors(factors)
	}
	return x
}

// comparisonWithoutFactors is like newComparison, but sets no factors. That is enough to ask whether the comparison fits a device
// (comparison.fits).
func comparisonWithoutFactors(r *replica, c engine.Comparison) *comparison {
	lossSum := r.loss.sum
	first := c
	// Each term sees its own part of the batch. A first term with proxies, for example, leaves the cross-batch memory to the others.
	first.Batch = lossSum.FirstBatch(c.Batch)
	x := compareTerm(r, r.loss, first)
	for i, termLoss := range r.loss.furtherTerms {
		// A term that waits for the cross-batch memory does not count until the memory is in use.
		if !lossSum.Counts(i) {
			continue
		}
		clean := c
		clean.Batch = lossSum.Terms[i].Batch(c.Batch)
		clean.Mix = metrix.Mix{}
		x.furtherTerms = append(x.furtherTerms, compareTerm(r, termLoss, clean))
	}
	return x
}

// copyFurtherTerms gives a device's copy of a comparison its own copies of the further terms. x is a shallow copy, so it
// still shares them with the original.
func (x *comparison) copyFurtherTerms() {
	shared := x.furtherTerms
	x.furtherTerms = nil
	for _, term := range shared {
		termCopy := *term
		// The terms share the device's uploaded vectors, and the first sum, that of the embeddings' gradients.
		termCopy.replica, termCopy.uploads, termCopy.sums = x.replica, x.uploads, x.sums[:1]
		x.furtherTerms = append(x.furtherTerms, &termCopy)
	}
}

// termKey returns the key in x.uploads of a vector that differs between the terms, such as "second labels" for term 1.
// The array needs a prefix for each term.
func (x *comparison) termKey(name string) string {
	return [1 + engine.MostTerms]string{"", "second ", "third "}[x.loss.term] + name
}

// countFurtherTerms calls comparison.countNonZeroSummands for each further term that is a mean over its non-zero summands. That counts
// these summands, and sets the factors from them. comparisons has each device's copy of the first term's comparison.
func countFurtherTerms(comparisons []*comparison) error {
	for i, term := range comparisons[0].furtherTerms {
		if !term.needsCounts {
			continue
		}
		byDevice := make([]*comparison, len(comparisons))
		for d, c := range comparisons {
			byDevice[d] = c.furtherTerms[i]
		}
		if err := term.countNonZeroSummands(byDevice); err != nil {
			return err
		}
	}
	return nil
}

// addFurtherTerms evaluates the further terms for the anchors of a shard, and adds their gradients to the exact sums. It returns the
// buffers with their values, by the number of the term. The first term and terms that add nothing have nil. The buffers are on
// the device, and the caller frees them, also after an error.
func (x *comparison) addFurtherTerms(shard int) (values []handle, err error) {
	values = make([]handle, 1+engine.MostTerms)
	for _, term := range x.furtherTerms {
		values[term.loss.term], err = term.addShardLoss(shard)
		if err != nil {
			break
		}
	}
	return values, err
}

// addAllTerms is like addFurtherTerms, but includes the first term.
func (x *comparison) addAllTerms(shard int) ([]handle, error) {
	values, err := x.addFurtherTerms(shard)
	if err == nil {
		values[0], err = x.addShardLoss(shard)
	}
	return values, err
}

// shardValue is the clean and the mixed loss of each term of a shard, as programs return them.
type shardValue [1 + engine.MostTerms][2]float64

// value returns the values as the engine reports them. Only the first term has a mixed loss.
func (s shardValue) value() engine.Value {
	v := engine.Value{Clean: s[0][0], Mixed: s[0][1]}
	for i, term := range s[1:] {
		v.Terms[i] = term[0]
	}
	return v
}

// reportLosses starts the download of the values that addAllTerms or addFurtherTerms has returned for the worker's shards.
// losses[i] has the buffers of own shard i, and they arrive in values[i] by the time that fusion.finish returns. The fused step takes
// over the buffers.
func (f *fusion) reportLosses(values []shardValue, losses [][]handle) (err error) {
	for i, terms := range losses {
		for term, value := range terms {
			if value != nil {
				err = errors.Join(err, downloadLater(f, values[i][term][:], value))
			}
		}
	}
	return err
}

// LossOnHost returns why the host has computed the loss of some step, or "" if it never has. The worker tells the user.
func (r *replica) LossOnHost() string {
	if !r.lossRanOnHost {
		return ""
	}
	var forms []metrix.Form
	lossSum := engine.AsSum(r.training.Loss)
	if lossSum != nil {
		forms = append(forms, lossSum.First.Form())
		for _, term := range lossSum.Terms {
			forms = append(forms, term.Form())
		}
	}
	isSemiSupervised := lossSum == nil // AsSum accepts every supervised loss.
	// If every term has a program, the only remaining reason is that a shard compared too many embeddings.
	// WhyNoProgram returns a reason that holds for every batch, or "". TooManyTerms is a reason too, as a text.
	return cmp.Or(mixpool.WhyNoProgram(isSemiSupervised, forms...), mixpool.TooManyTerms)
}
