package metrix

import (
	"github.com/metrixml/metrix/internal/message/errprefix"
	"github.com/metrixml/metrix/internal/numeric/classorder"
)

// Grouped negatives (Form.GroupClasses). A logarithm of a sum of exponentials follows the hardest negative, which gets harder as the
// batch grows. With the classes of the batch cut into G groups, the clean loss of an anchor is
//
//	l(a) = 1/G SUM_g l(a; P(a), N(a) within g),
//
// so its expectation is about the loss of a batch that has only one group, and its gradient still comes from all negatives.

// validateGroups refuses groups for a form whose terms are not an anchor's own sums over the examples of the batch.
func (f Form) validateGroups() error {
	ownSums := f.Listwise == nil && f.Reduction == MeanOverAnchors && !f.MeanOverPresent && !f.AllInDenominator
	switch {
	case f.GroupClasses < 0:
		return errprefix.Metrix.Errorf("form %q: GroupClasses is %d; it must be at least 1, or 0 for no groups", f.Name, f.GroupClasses)
	case f.GroupClasses > 0 && (!ownSums || f.UsesProxies() || f.Virtual):
		return errprefix.Metrix.Errorf("form %q: GroupClasses needs a mean over anchors of sums over examples, as multi_similarity is; set it to 0", f.Name)
	}
	return nil
}

// checkGroups refuses a memory, whose rows belong to no group.
func (b Batch) checkGroups(f *Form) error {
	if f.GroupClasses > 0 && len(b.MemoryLabels) > 0 {
		return errprefix.Metrix.Errorf("form %q groups the negatives of the batch, and cannot compare with a memory; set GroupClasses to 0, or give no Memory", f.Name)
	}
	return nil
}

// groupNegatives lists the columns of each group, as runs of adjacent columns. It lists nothing for a single group.
// The candidates must have been sorted: e.order gives the candidate in each column of the similarities.
func (e *evaluation) groupNegatives(labels []int32) {
	groupOf, groups := classorder.Groups(labels, e.form.GroupClasses)
	if groups == 1 {
		e.groupColumns = e.groupColumns[:0]
		return
	}
	e.groupColumns = resize(e.groupColumns, groups)
	for g := range e.groupColumns {
		e.groupColumns[g] = e.groupColumns[g][:0]
	}
	for lo := 0; lo < len(e.order); {
		g, hi := groupOf[e.order[lo]], lo+1
		for hi < len(e.order) && groupOf[e.order[hi]] == g {
			hi++
		}
		e.groupColumns[g] = append(e.groupColumns[g], span{lo, hi})
		lo = hi
	}
}

// groupedTerm is the mean of cleanTerm over the groups, each with all of the anchor's positives. cleanTerm is the loss l of one anchor
// without mixup, and v has the columns of that anchor's positives and negatives.
func (e *worker) groupedTerm(v view) (value float64) {
	// The columns of the anchor's own class are cut out of each group's runs. addSpan skips what is empty.
	own := v.layoutClass
	for _, columns := range e.groupColumns {
		negatives := e.groupNegativeRuns[:0]
		for _, run := range columns {
			negatives = addSpan(negatives, run.lo, min(run.hi, own.lo))
			negatives = addSpan(negatives, max(run.lo, own.hi), run.hi)
		}
		e.groupNegativeRuns = negatives // The buffer is kept for the next group.
		v.negatives = negatives
		value += e.cleanTerm(v, 1/float64(len(e.groupColumns)))
	}
	return value
}
