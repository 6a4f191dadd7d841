package metrix

import (
	"math"
	"slices"

	"github.com/metrixml/metrix/internal/message/errprefix"
)

// LeastMix returns the minimal mixup settings from which the form learns: how often lambda must be drawn, "step" or
// "pair", and how many mixes an anchor must have, 1 or 2. A loss that only compares the mixes of an anchor
// with each other, such as
//
//	nca      -log SUM y e^{s/T} + log SUM (1-y) e^{s/T}  =  log (1-y)/y        for one y
//	supcon   log SUM e^{s/T} - SUM y s/T / SUM y         =  0                  for one mix
//
// is a constant otherwise, which costs time and changes no parameter.
func (f Form) LeastMix() (per string, mixes int) {
	per, mixes = "step", 1
	if f.Listwise != nil && !f.Listwise.Soft {
		return per, mixes // such a form is never mixed with negatives
	}
	// The form is probed with two mixes of the same lambda, and then with a single mix. 0.3 stands for any lambda.
	if !f.learnsFrom(0.3, 0.3) {
		per = "pair"
	}
	if !f.learnsFrom(0.3) {
		mixes = 2
	}
	return per, mixes
}

// learnsFrom reports whether the loss of mixes with the labels y has a non-zero derivative with respect to their similarities.
func (f Form) learnsFrom(y ...float32) bool {
	f.Tau = nil // ignores tau, which has a slope somewhere even if it is flat here
	// A minimal evaluation of one anchor with the weight 1 is enough for mixesOf, which returns the mixed loss and its slope.
	e := evaluation{form: &f, mix: Mix{Weight: 1}, anchorShare: 1, mixedFactors: factors{1, 1}, differentiate: true}
	s := make([]float64, len(y))
	for i := range s {
		s[i] = 0.5 / float64(i+1)
	}
	w := worker{&e, scratch{c: make([]float64, len(y))}}
	_, slope := w.mixesOf(s, y)
	return slices.ContainsFunc(slope, func(c float64) bool { return math.Abs(c) > 1e-9 }) // larger than a rounding error
}

// checkUse refuses mixes that the form learns nothing from. images is the number of images of each class in a batch.
func (f Form) checkUse(level string, c LevelConfig, images int) error {
	if f.Virtual || c.Weight == 0 {
		return nil
	}
	firsts := images // the fewest first rows that the pairs of an anchor can have
	// The only first row may be the proxy of the anchor's class, or the anchor itself. Otherwise the first rows are the images of the
	// class, without the anchor if that is one of them.
	switch {
	case f.Candidates == Proxy && level == LevelEmbed, !f.UsesProxies() && c.Pairs != "positive_negative":
		firsts = 1
	case f.Anchors == Example:
		firsts--
	}
	per, mixes := f.LeastMix()
	switch {
	case firsts == 0:
		return errprefix.Metrix.Errorf("loss form %s has nothing to mix at level %s with one image of each class; set batch images to 2 or more", f.Name, level)
	case c.Per != per && per == "pair":
		return errprefix.Metrix.Errorf("loss form %s learns nothing from mixes that have one lambda; set mix per to pair", f.Name)
	case c.Hardest > 0 && firsts*c.Hardest < mixes:
		return errprefix.Metrix.Errorf("loss form %s learns nothing from a single mix, and with mix hardest 1 an anchor has no more at level %s; set it to 2", f.Name, level)
	}
	return nil
}
