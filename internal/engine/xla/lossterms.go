package xla

import (
	"cmp"
	"errors"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/mixpool"
	"github.com/metrixml/metrix/metrix"
)

// Each further term of a sum of losses is a comparison with programs of its own. It reads the embeddings that the first term has on the
// device, and adds its gradient to the same exact sum. A comparison's factors scale the positive and the negative part of its loss, clean
// and mixed. The host computes them from the labels, unless they depend on a count of non-zero summands (comparison.counting).

// newComparison returns the comparison of the replica's loss, with the comparisons of its further terms.
func newComparison(r *replica, c engine.Comparison) *comparison {
	x := sizeComparison(r, c)
	for _, term := range append([]*comparison{x}, x.further...) {
		var factors [4]float64
		if !term.counting {
			factors = term.loss.host.Factors(term.Batch, term.Mix)
		}
		term.setFactors(factors)
	}
	return x
}

// sizeComparison is newComparison without the factors, which the method fits does not need.
func sizeComparison(r *replica, c engine.Comparison) *comparison {
	sum, first := r.loss.sum, c
	first.Batch = sum.FirstBatch(c.Batch)
	x := compareTerm(r, r.loss, first)
	for i, l := range r.loss.further {
		// A term that waits for the cross-batch memory is left out until that is used.
		if !sum.Counts(i) {
			continue
		}
		clean := c
		clean.Batch = sum.Terms[i].Batch(c.Batch)
		clean.Mix = metrix.Mix{}
		x.further = append(x.further, compareTerm(r, l, clean))
	}
	return x
}

// dealFurther gives a device's copy of a comparison its own copies of the further terms.
func (x *comparison) dealFurther() {
	terms := x.further
	x.further = nil
	for _, term := range terms {
		c := *term
		// The terms share the device's uploaded vectors, and the first sum, that of the embeddings' gradients.
		c.replica, c.sent, c.sums = x.replica, x.sent, x.sums[:1]
		x.further = append(x.further, &c)
	}
}

// ofTerm returns the key in x.sent of a vector that differs between the terms.
func (x *comparison) ofTerm(name string) string {
	return [1 + engine.MostTerms]string{"", "second ", "third "}[x.loss.term] + name
}

// countFurther calls comparison.count for each further term that is a mean over its non-zero summands. That counts these summands, and
// sets the factors from them. own has each device's copy of the first term's comparison.
func countFurther(own []*comparison) error {
	for i, term := range own[0].further {
		if !term.counting {
			continue
		}
		byDevice := make([]*comparison, len(own))
		for d, c := range own {
			byDevice[d] = c.further[i]
		}
		if err := term.count(byDevice); err != nil {
			return err
		}
	}
	return nil
}

// shareFurther calls share for the further terms. It returns their values by term, with nil for the first term and for terms that
// add nothing.
func (x *comparison) shareFurther(shard int) (values []handle, err error) {
	values = make([]handle, 1+engine.MostTerms)
	for _, term := range x.further {
		values[term.loss.term], err = term.share(shard)
		if err != nil {
			break
		}
	}
	return values, err
}

// shareAll is like shareFurther, but includes the first term.
func (x *comparison) shareAll(shard int) ([]handle, error) {
	values, err := x.shareFurther(shard)
	if err == nil {
		values[0], err = x.share(shard)
	}
	return values, err
}

// shardValue is the clean and the mixed loss of each term of a shard, as programs return them.
type shardValue [1 + engine.MostTerms][2]float64

func (s shardValue) joined() engine.Value {
	v := engine.Value{Clean: s[0][0], Mixed: s[0][1]}
	for i, term := range s[1:] {
		v.Terms[i] = term[0]
	}
	return v
}

// reportLosses starts the download of the values that shareAll or shareFurther has returned for the worker's shards.
func (f *fusion) reportLosses(values []shardValue, losses [][]handle) (err error) {
	for i, terms := range losses {
		for term, value := range terms {
			if value != nil {
				err = errors.Join(err, report(f, values[i][term][:], value))
			}
		}
	}
	return err
}

// LossOnHost returns why the host has computed the loss of some step, or "" if it never has. The worker tells the user.
func (r *replica) LossOnHost() string {
	if !r.usedHost {
		return ""
	}
	var forms []metrix.Form
	sum := engine.AsSum(r.training.Loss)
	if sum != nil {
		forms = append(forms, sum.First.Form())
		for _, term := range sum.Terms {
			forms = append(forms, term.Form())
		}
	}
	return cmp.Or(mixpool.WhyNoProgram(sum == nil, forms...), mixpool.TooManyTerms)
}
