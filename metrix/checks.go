package metrix

import (
	"errors"
	"math"
	"slices"

	"github.com/metrixml/metrix/internal/message/errprefix"
)

// The checks of this file refuse arguments with which a function would panic, return NaN, or compute another method than the one
// that was asked for. They look at settings and lengths, and never at the values of rows.
//
// Mixup is described at three stages, each with its own method check. A MixConfig is a run's settings, with a LevelConfig for each level.
// A Mix is what DrawMix makes of them for one step. MixedRows are the mixed examples of a step that the caller has embedded.

func isFinite(x float64) bool { return !math.IsNaN(x) && !math.IsInf(x, 0) }

// isLambda reports whether x can be the share of a mix's first partner. NaN cannot.
func isLambda(x float64) bool { return x >= 0 && x <= 1 }

// checkWeight checks the factor of the mixed loss.
func checkWeight(weight float64) error {
	if weight < 0 || !isFinite(weight) {
		return errprefix.Metrix.Errorf("mix weight is %v; it must be a finite number, at least 0", weight)
	}
	return nil
}

// knowsPairs reports whether Pairs names a type of mixed pairs. Empty means the default.
func (c LevelConfig) knowsPairs() bool {
	return slices.Contains([]string{"", "positive_negative", "anchor_negative", "both", "same_class"}, c.Pairs)
}

// checkLambda refuses settings from which no lambda can be drawn. Per says how often it is drawn.
func (c LevelConfig) checkLambda() error {
	switch {
	case c.Alpha <= 0 || !isFinite(c.Alpha):
		return errprefix.Metrix.Errorf("mix alpha is %v, but lambda is drawn from Beta(alpha, alpha); set it above 0, such as to the paper's 2", c.Alpha)
	case !slices.Contains([]string{"", "step", "class", "pair"}, c.Per):
		return errprefix.Metrix.Errorf("mix per is %q; it must be step, class or pair", c.Per)
	}
	return nil
}

// check refuses settings that have no meaning at a level, whatever the form. With the weight 0, the other settings are not used.
// A LevelConfig has the settings of mixup at one level (input, feature or embed), and MixConfig.At returns those of a level.
func (c LevelConfig) check(level string) error {
	switch {
	case c.Weight == 0:
		return nil
	case !c.knowsPairs():
		return errprefix.Metrix.Errorf("mix pairs is %q; it must be positive_negative, anchor_negative, both or same_class", c.Pairs)
	case c.Hardest < 0 && level != LevelEmbed: // Hardest is the number of most similar negatives that a row is mixed with.
		return errprefix.Metrix.Errorf("mix hardest is %d at level %s; it must be a number of negatives, or 0 for all", c.Hardest, level)
	}
	return errors.Join(checkWeight(c.Weight), c.checkLambda())
}

// check refuses an unknown level, and settings without a meaning at the levels that c mixes at.
func (c MixConfig) check() error {
	if c.Level == "" { // Evaluate takes it for LevelEmbed.
		return c.At(c.Level).check(LevelEmbed)
	}
	// c.levels returns the levels at which c may mix, and nil for the level none and for an unknown level. An unknown level is an error
	// only if something would be mixed. Input, Feature and Embed are the optional settings of single levels.
	asksForMixup := c.Weight != 0 || c.Input != nil || c.Feature != nil || c.Embed != nil
	if asksForMixup && c.Level != LevelNone && c.levels() == nil {
		return errprefix.Metrix.Errorf("mix level is %q; it must be none, input, feature, embed or random", c.Level)
	}
	for _, level := range c.levels() {
		if err := c.At(level).check(level); err != nil {
			return err
		}
	}
	return nil
}

// check refuses a mix that a form cannot compute on a batch.
func (m Mix) check(f *Form, b Batch) error {
	if m.Weight == 0 {
		return nil
	}
	if err := errors.Join(checkWeight(m.Weight), m.checkLevel(), m.checkPairs(f)); err != nil {
		return err
	}
	// The lambdas come from the first of these that is set: the mixed Rows; PerPair, which draws them for each pair and is not
	// checked; Draws, which has one for each row; or the single Lambda.
	if m.Rows != nil {
		return m.Rows.check(b)
	}
	if m.PerPair != nil {
		return nil
	}
	if m.Draws == nil && !isLambda(m.Lambda) {
		return errprefix.Metrix.Errorf("the mix has the lambda %v; it must lie in [0, 1]. If DrawMix has made it, CheckMix names the wrong setting, such as Alpha or Per", m.Lambda)
	}
	for row, draw := range m.Draws {
		if !isLambda(float64(draw.Lambda)) {
			return errprefix.Metrix.Errorf("the mix has the lambda %v for row %d; it must lie in [0, 1]", draw.Lambda, row)
		}
	}
	return nil
}

// checkLevel refuses a level at which Evaluate cannot mix. It mixes embeddings itself, but needs the caller's Rows for the other levels.
func (m Mix) checkLevel() error {
	switch m.Level {
	case "", LevelEmbed:
		return nil
	case LevelInput, LevelFeature:
		if m.Rows == nil {
			return errprefix.Metrix.Errorf("the mix has the level %s, but no Rows; embed the mixed examples with your network as the example of MixedRows shows, "+
				"or use the level embed", m.Level)
		}
		return nil
	}
	return errprefix.Metrix.Errorf("the mix has a weight, and the level %q; it must be input, feature or embed. DrawMix makes the mix of a step", m.Level)
}

// checkPairs refuses a type of pairs that the form cannot mix at the mix's level.
func (m Mix) checkPairs(f *Form) error {
	switch {
	case m.Pairs < PositiveNegative || m.Pairs > SameClass:
		return errprefix.Metrix.Errorf("the mix has an unknown type of pairs. If DrawMix has made it, MixConfig.Pairs must be positive_negative, anchor_negative, both or same_class")
	// A Virtual form mixes only examples of one class, at the level of embeddings, so the type of pairs does not matter to it.
	case f.Virtual && m.Rows != nil:
		return errprefix.Metrix.Errorf("loss form %s mixes similarities of the same class only; set mix level to embed, and give no Rows", f.Name)
	case f.Virtual:
		return nil
	}
	// Form.checkPairs has the rules of all other forms, and takes the type as a setting. PairsOf is the type that the form really mixes:
	// one with proxies always mixes positives with negatives.
	return f.checkPairs(m.Level, LevelConfig{Pairs: m.PairsOf(*f).String()})
}

// check refuses mixed rows that do not belong to a batch. Mixed row v is made of the batch's rows First[v] and Second[v], with Lambda[v].
func (m *MixedRows) check(b Batch) error {
	n := len(m.First)
	if len(m.Second) < n || len(m.Lambda) < n || len(m.Embeddings) < n*b.Dim {
		return errprefix.Metrix.Errorf("the mixed rows have %d First, %d Second, %d Lambda and %d floats; each of them needs both partners, a lambda and %d floats",
			n, len(m.Second), len(m.Lambda), len(m.Embeddings), b.Dim)
	}
	for v, first := range m.First {
		second := m.Second[v]
		if min(first, second) < 0 || int(max(first, second)) >= b.Size() {
			return errprefix.Metrix.Errorf("mixed row %d is made of the rows %d and %d, but the batch has the rows 0 to %d", v, first, second, b.Size()-1)
		}
		if !isLambda(float64(m.Lambda[v])) {
			return errprefix.Metrix.Errorf("mixed row %d has the lambda %v; it must lie in [0, 1]. If DrawMix has drawn it, CheckMix names the wrong setting", v, m.Lambda[v])
		}
	}
	return nil
}

// checkDim refuses a batch whose embeddings have no length.
func (b Batch) checkDim() error {
	if b.Dim < 1 {
		return errprefix.Metrix.Errorf("Batch.Dim is %d; set it to the length of an embedding", b.Dim)
	}
	return nil
}

// checkShape refuses a batch that has fewer rows than labels, in its embeddings or in its cross-batch memory. Size counts the labels.
func (b Batch) checkShape() error {
	switch {
	case len(b.Embeddings) < b.Size()*b.Dim:
		return errprefix.Metrix.Errorf("the batch has %d labels, and %d floats of embeddings; it needs %d for each label", b.Size(), len(b.Embeddings), b.Dim)
	case len(b.Memory) < len(b.MemoryLabels)*b.Dim:
		return errprefix.Metrix.Errorf("the memory has %d labels, and %d floats; it needs %d for each label", len(b.MemoryLabels), len(b.Memory), b.Dim)
	}
	return b.checkDim()
}

// checkHasProxies refuses a batch without the proxies that the form compares with, or with an incomplete one. Classes counts the
// proxies. Dim must have been checked.
func (b Batch) checkHasProxies(f *Form) error {
	if f.UsesProxies() && (b.Classes() == 0 || len(b.Proxies)%b.Dim != 0) {
		return errprefix.Metrix.Errorf("loss form %s has proxies, and Batch.Proxies has %d floats; it needs %d for each proxy, see Form.NumProxies", f.Name, len(b.Proxies), b.Dim)
	}
	return nil
}

// checkRangeAndGradient checks the arguments that select one share of the loss. It refuses a range [lo, hi) that is not within the
// anchors, and buffers that are too short for the gradients. An empty range computes nothing, and so is always accepted.
func checkRangeAndGradient(f *Form, grad Gradient, b Batch, mix Mix, lo, hi int) error {
	if lo == hi {
		return nil
	}
	if anchors := NumAnchors(*f, b); lo < 0 || lo > hi || hi > anchors {
		return errprefix.Metrix.Errorf("the anchors [%d, %d) are asked for, but loss form %s has %d on this batch; see NumAnchors", lo, hi, f.Name, anchors)
	}
	err := checkGradient("Embeddings", grad.Embeddings, b.Size()*b.Dim)
	if f.UsesProxies() {
		err = errors.Join(err, checkGradient("Proxies", grad.Proxies, len(b.Proxies)))
	}
	if mix.Weight > 0 && mix.Rows != nil {
		err = errors.Join(err, checkGradient("Mixed", grad.Mixed, len(mix.Rows.First)*b.Dim))
	}
	return err
}

// checkGradient refuses a buffer with fewer than need floats. name is its field in Gradient. A nil buffer asks for no gradient.
func checkGradient(name string, grad []float32, need int) error {
	if grad != nil && len(grad) < need {
		return errprefix.Metrix.Errorf("Gradient.%s has %d floats; it needs %d, for the rows of the whole batch, or must be nil", name, len(grad), need)
	}
	return nil
}

// check refuses a choice of negatives for the rows [first, end) that the batch does not allow.
func (c PairChoice) check(b Batch, first, end int) error {
	switch {
	case c.Hardest < 1:
		return errprefix.Metrix.Errorf("PairChoice.Hardest is %d; it must be at least 1, and the size of the batch chooses all negatives", c.Hardest)
	case c.Blocks > 1 && b.Size()%c.Blocks != 0:
		return errprefix.Metrix.Errorf("PairChoice.Blocks is %d, which does not divide a batch of %d rows", c.Blocks, b.Size())
	case first < 0 || first > end || end > b.Size():
		return errprefix.Metrix.Errorf("negatives of the rows [%d, %d) are asked for, but the batch has %d", first, end, b.Size())
	}
	return b.checkShape()
}
