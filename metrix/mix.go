package metrix

import (
	"cmp"
	"math"

	"github.com/metrixml/metrix/internal/message/errprefix"
	"github.com/metrixml/metrix/internal/numeric/random"
	"github.com/metrixml/metrix/run"
)

// The levels at which two examples are mixed, as a recipe names them. The same Operator mixes at every
// level; only the data that it is applied to differs.
const (
	LevelNone    = "none"    // nothing is mixed
	LevelInput   = "input"   // images, before the backbone
	LevelFeature = "feature" // feature maps, between backbone and head
	LevelEmbed   = "embed"   // embeddings, after the head: no row is materialised
	LevelRandom  = "random"  // one of the three levels, drawn per step
)

// PairType says which pairs M(a) of an anchor are mixed.
type PairType int

const (
	// PositiveNegative mixes every positive with every negative: P(a) x N(a).
	PositiveNegative PairType = iota
	// AnchorNegative mixes the anchor itself with every negative: {a} x N(a).
	AnchorNegative
	// SameClass mixes every two rows of a class, without normalising the result to unit length, and the
	// mixes join the batch as anchors and candidates of that class. It is the similarity mixup of
	// the recall@k surrogate and of no other form.
	SameClass
)

// unknownPairs is the PairType that DrawMix returns for an unknown name, and that Evaluate refuses.
const unknownPairs PairType = -1

// String returns the recipe's word for t.
func (t PairType) String() string {
	switch t {
	case AnchorNegative:
		return "anchor_negative"
	case SameClass:
		return "same_class"
	}
	return "positive_negative"
}

// Mix is what one step mixes. The zero value mixes nothing.
type Mix struct {
	// Level is where the step mixes, never LevelRandom; empty means LevelEmbed. At LevelInput and LevelFeature, Rows holds
	// the embeddings of the mixed examples.
	Level string
	// Weight is the factor of the mixed loss, which is added to the clean loss; 0 skips mixing.
	Weight float64
	// Pairs is the type of pair of this step. Forms with proxies mix positives with negatives
	// whatever it says: a proxy is never mixed with an example.
	Pairs PairType
	// Hardest keeps, per anchor, the k negatives most similar to it; 0 keeps all. It restricts the
	// mixed part only. Ties go to the lower index in the batch. If Rows is given, its pairs have
	// been chosen before (ChoosePairs), with Hardest as the number of negatives.
	Hardest int
	// Lambda in [0, 1] is the share of the first row of every pair, and its label.
	Lambda float64
	// PerPair, if not nil, replaces Lambda: it fills dst[n] with the lambda of the pair (row, n), in [0, 1].
	// row and n are indices in the global batch, and memory rows are numbered after the batch. Where the candidates
	// are proxies, they are class numbers. PerPair must be a pure function, and is called from several goroutines.
	PerPair func(dst []float32, row int)
	// Memory also mixes with the negatives in Batch.Memory, at LevelEmbed. Positives from the
	// memory are never mixed.
	Memory bool
	// Rows, if not nil, are the embeddings of examples that the caller has mixed. The loss then makes no mixes of its own.
	Rows *MixedRows
	// Draws, if not nil, replaces Lambda and Pairs: it has a lambda and a pair type for every row of the batch, equal
	// among the rows of a class. An anchor is mixed with the draw of its class.
	Draws []Draw
	// Blocks, if above 1, divides the batch into that many equal parts of whole classes. An anchor's pairs then take
	// their negatives only from its own part, and from the memory as Memory says. The parts follow the order of the rows,
	// or go class by class with Batch.ByClass. Blocks applies at LevelEmbed unless proxies are mixed;
	// PairChoice.Blocks does the same for the other levels.
	Blocks int
}

// DrawMix returns the mix of one step: a function of (cfg, seed, step) alone, so that every worker
// draws the same. Lambda per pair is drawn for the ordered pair (row, n) of the global batch from
// the n-th value of the row's own generator: all anchors that use a pair see the same mix. Draws
// per class need the labels: see DrawBatchMix.
//
// CheckMix says whether cfg is valid. Unknown names, or an Alpha that is not above 0, give a mix that Evaluate refuses.
func DrawMix(cfg MixConfig, seed uint64, step run.Step) Mix {
	level := cfg.Level
	if level == LevelRandom {
		// levels lists LevelInput, LevelFeature and LevelEmbed. random.Of makes a new generator from the seed, a purpose and the step,
		// so no draw in this function affects another.
		level = levels()[random.Of(seed, random.MixLevel, uint64(step)).IntN(len(levels()))]
	}
	if level == LevelNone {
		return Mix{Level: LevelNone}
	}
	c := cfg.At(level) // A level may have settings of its own, which replace the general ones.
	m := Mix{Level: level, Weight: c.Weight, Hardest: c.Hardest, Memory: cfg.Memory && level == LevelEmbed}
	switch c.Pairs { // "positive_negative" is the zero value of m.Pairs.
	case "anchor_negative":
		m.Pairs = AnchorNegative
	case "same_class":
		m.Pairs = SameClass
	case "both": // Each step draws PositiveNegative or AnchorNegative, which are 0 and 1.
		m.Pairs = PairType(random.Of(seed, random.PairType, uint64(step)).IntN(2))
	}
	// DrawMix returns no error. Wrong settings give an unknown pair type or a lambda of NaN, which Evaluate refuses.
	if c.Weight != 0 && !c.knowsPairs() {
		m.Pairs = unknownPairs
	}
	if c.Weight != 0 && c.checkLambda() != nil {
		m.Lambda = math.NaN()
		return m
	}
	// Per says how often lambda is drawn. "class" is treated like "step" here, and DrawBatchMix adds the draws of the classes.
	if c.Per == "pair" {
		m.PerPair = func(dst []float32, row int) {
			r := random.Of(seed, random.Lambda, uint64(step), uint64(row))
			for n := range dst {
				dst[n] = float32(r.Beta(c.Alpha, c.Alpha))
			}
		}
		return m
	}
	m.Lambda = random.Of(seed, random.Lambda, uint64(step)).Beta(c.Alpha, c.Alpha)
	return m
}

// PairsOf returns the type of pair that a form mixes in this step: Pairs, but positives with negatives
// where the form has proxies.
func (m Mix) PairsOf(f Form) PairType {
	if f.UsesProxies() {
		return PositiveNegative
	}
	return m.Pairs
}

// Lambdas returns the lambda of each pair (first[i], second[i]), as the step has drawn it. size is the
// number of rows in the batch.
func (m Mix) Lambdas(size int, first, second []int32) []float32 {
	out := make([]float32, len(first))
	// drawn has the lambdas of drawnRow with every partner. Consecutive pairs with the same first row reuse it.
	var drawn []float32
	drawnRow := int32(-1)
	for i := range out {
		if m.PerPair == nil {
			out[i] = m.drawOf(int(first[i])).Lambda // This is the row's entry in m.Draws, or else m.Lambda.
			continue
		}
		if drawn == nil || first[i] != drawnRow {
			drawn = resize(drawn, size)
			drawnRow = first[i]
			m.PerPair(drawn, int(drawnRow))
		}
		out[i] = drawn[second[i]]
	}
	return out
}

// CheckMix refuses settings that are unknown or out of range. It also refuses a mix that has no meaning for the form, or from which
// the form learns nothing. imagesPerClass is the number of images of each class in a batch.
func CheckMix(f Form, c MixConfig, imagesPerClass int) error {
	// check looks at the settings alone. The loop checks them against the form, at each level at which a step may mix.
	if err := c.check(); err != nil {
		return err
	}
	for _, level := range c.levels() {
		if level == LevelInput && c.At(level).Hardest == 0 {
			return errprefix.Metrix.Errorf("mix hardest is 0, all negatives, at level %s, where every pair goes through the whole network; it must be >= 1", level)
		}
		// validate refuses a form that cannot be evaluated at all, and checkUse refuses mixes from which it learns nothing.
		if err := cmp.Or(f.validate(), f.checkPairs(level, c.At(level))); err != nil {
			return err
		}
		if err := f.checkUse(level, c.At(level), imagesPerClass); err != nil {
			return err
		}
	}
	if c.Memory && f.Candidates == Proxy {
		return errprefix.Metrix.Errorf("loss form %s compares with proxies and has no memory to mix with; set mix memory to false", f.Name)
	}
	return nil
}

// checkPairs refuses a type of pairs, or a level, at which the form cannot be mixed.
func (f Form) checkPairs(level string, c LevelConfig) error {
	// A Virtual form adds mixes within a class to the batch as rows. It has one valid setting.
	if f.Virtual {
		if level == LevelEmbed && c.Pairs == "same_class" && c.Weight == 1 {
			return nil
		}
		return errprefix.Metrix.Errorf("loss form %s mixes similarities of the same class only, and the mixes count as any row; "+
			"set mix level to embed, pairs to same_class and weight to 1", f.Name)
	}
	switch {
	case c.Pairs == "same_class":
		return errprefix.Metrix.Errorf("mix pairs same_class belongs to loss form recall_at_k; "+
			"loss form %s needs positive_negative, anchor_negative or both", f.Name)
	// A listwise loss is Soft if it has a meaning for labels between 0 and 1, which mixes have.
	case f.Listwise != nil && !f.Listwise.Soft:
		return errprefix.Metrix.Errorf("loss form %s weighs a positive against a negative and has no meaning for a row that is both; set mix level to none", f.Name)
	case f.UsesProxies() && c.Pairs == "anchor_negative":
		return errprefix.Metrix.Errorf("loss form %s mixes positives with negatives only; set mix pairs to positive_negative or both", f.Name)
	}
	return nil
}
