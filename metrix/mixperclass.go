package metrix

import (
	"math"
	"slices"

	"github.com/metrixml/metrix/internal/message/errprefix"
	"github.com/metrixml/metrix/internal/numeric/random"
	"github.com/metrixml/metrix/run"
)

// Draw is the lambda and the pair type with which the anchors of one class are mixed.
type Draw struct {
	Lambda float32
	Pairs  PairType
}

// DrawBatchMix is DrawMix for a batch with the given labels. If the level draws per "class", it fills Mix.Draws.
//
// Every anchor then still sees one lambda and one pair type, with the distribution of the paper, so its expected loss is
// unchanged. But a batch of P classes averages over P draws, so the noise of the draw shrinks as the batch grows.
// Classes draw in the order of their first rows, so their numbers do not matter. Rows with a negative label draw nothing.
func DrawBatchMix(cfg MixConfig, seed uint64, step run.Step, labels []int32) Mix {
	m := DrawMix(cfg, seed, step)
	c := cfg.At(m.Level)
	// A lambda of NaN marks wrong settings, and is left for Evaluate to refuse.
	if m.Level == LevelNone || c.Per != "class" || m.Pairs == SameClass || math.IsNaN(m.Lambda) {
		return m
	}
	number := map[int32]int{} // numbers the labels from 0, in the order of their first rows
	for _, label := range labels {
		if _, seen := number[label]; !seen && label >= 0 {
			number[label] = len(number)
		}
	}
	if len(number) == 0 {
		return m
	}
	draws := stratifiedDraws(random.Of(seed, random.ClassMix, uint64(step)), c, m.Pairs, len(number))
	m.Lambda, m.Draws = 0, make([]Draw, len(labels))
	for row, label := range labels {
		if label >= 0 {
			m.Draws[row] = draws[number[label]]
		}
	}
	return m
}

// stratifiedSamples is the least size of the sample whose quantiles stratifiedDraws takes.
const stratifiedSamples = 1024

// stratifiedDraws returns n draws in random order. Their lambdas are evenly spaced quantiles of a larger sample of the Beta
// distribution, with a random offset, so each by itself has exactly that distribution. If both pair types are mixed, they
// alternate along the quantiles, beginning with first.
func stratifiedDraws(r *random.Rand, c LevelConfig, first PairType, n int) []Draw {
	stride := (stratifiedSamples + n - 1) / n
	sample := make([]float64, n*stride)
	for i := range sample {
		sample[i] = r.Beta(c.Alpha, c.Alpha)
	}
	slices.Sort(sample)
	offset := r.IntN(stride)
	draws := make([]Draw, n)
	for i, stratum := range r.Perm(n) {
		draws[i] = Draw{Lambda: float32(sample[stratum*stride+offset]), Pairs: first}
		if c.Pairs == "both" {
			// The two pair types, PositiveNegative and AnchorNegative, are 0 and 1.
			draws[i].Pairs = (first + PairType(stratum)) % 2
		}
	}
	return draws
}

// drawOf returns the draw of a row of the batch.
func (m Mix) drawOf(row int) Draw {
	if m.Draws == nil {
		return Draw{Lambda: float32(m.Lambda), Pairs: m.Pairs}
	}
	return m.Draws[row]
}

// checkClasses refuses a mix in which the rows of a class have different draws, or lie in different blocks. The blocks are Mix.Blocks
// equal ranges of the batch, and rows are mixed only within their own.
func (m Mix) checkClasses(b Batch) error {
	labels := b.Labels
	if m.Draws == nil && m.Blocks <= 1 {
		return nil
	}
	if m.Draws != nil && len(m.Draws) != len(labels) {
		return errprefix.Metrix.Errorf("the mix has %d draws for a batch of %d rows; make it with DrawBatchMix", len(m.Draws), len(labels))
	}
	blocks := max(m.Blocks, 1)
	if len(labels)%blocks != 0 {
		return errprefix.Metrix.Errorf("the mix has %d blocks, which does not divide a batch of %d rows", blocks, len(labels))
	}
	// The blocks are ranges of places in this order, which differs from that of the rows if Batch.ByClass is set.
	order := b.order()
	blockRows := len(labels) / blocks
	firstPlaceOf := map[int32]int{} // by label
	for place := range labels {
		row := order.Row(place)
		firstPlace, seen := firstPlaceOf[labels[row]]
		if !seen {
			firstPlaceOf[labels[row]] = place
			continue
		}
		firstRow := order.Row(firstPlace)
		if m.drawOf(row) != m.drawOf(firstRow) || place/blockRows != firstPlace/blockRows {
			return errprefix.Metrix.Errorf("rows %d and %d are of one class, but differ in their draw or their block", firstRow, row)
		}
	}
	return nil
}

// classMix is how the anchors of one class are mixed.
type classMix struct {
	Draw
	block span // the rows that the class is mixed with, in the order evaluation.byClass; empty means all rows
}

// arrangeMixes finds the classMix of every class of the layout, which numbers the labels in e.classNumbers. A class without rows in
// the batch mixes nothing, and keeps the step's lambda and pair type.
func (e *evaluation) arrangeMixes(labels []int32) {
	e.classMixes = resize(e.classMixes, len(e.counts))
	for class := range e.classMixes {
		e.classMixes[class] = classMix{Draw: Draw{Lambda: float32(e.mix.Lambda), Pairs: e.mix.Pairs}}
	}
	inBlocks := e.mix.Blocks > 1 && e.form.Candidates == Example
	classesDiffer := e.mix.Draws != nil || inBlocks
	if e.mix.Weight == 0 || !classesDiffer {
		return
	}
	for place := range labels {
		row := e.byClass.Row(place)
		class, known := e.classNumbers[labels[row]]
		if !known {
			continue
		}
		e.classMixes[class].Draw = e.mix.drawOf(row)
		if inBlocks {
			size := len(labels) / e.mix.Blocks
			block := place / size
			e.classMixes[class].block = span{block * size, (block + 1) * size}
		}
	}
}

// mixesAnchor reports whether the anchors of a class are themselves mixed with their negatives, in place of their positives.
func (e *evaluation) mixesAnchor(class int) bool {
	return e.anchorsAreCandidates && e.classMixes[class].Pairs == AnchorNegative
}

// partnersOf returns the columns with which the rows of the class g can be mixed: all mixable columns, or the negatives in the
// class's block and the mixable rows of the memory. The mixable columns are the first e.mixableColumns: the len(e.order) candidates, and
// then the memory if it is mixed. The result uses sc, and is valid until the next call.
func (e *evaluation) partnersOf(sc *scratch, g layoutClass) []span {
	block := e.classMixes[g.number].block
	sc.partners = sc.partners[:0]
	if block.lo == block.hi { // The batch has no blocks.
		sc.partners = append(sc.partners, span{0, e.mixableColumns})
		return sc.partners
	}
	for place := block.lo; place < block.hi; place++ {
		column := e.positionOf[e.byClass.Row(place)]
		if column >= g.lo && column < g.hi { // The class's own rows are no negatives.
			continue
		}
		// The column extends the last run if it follows that, and otherwise begins a run.
		if last := len(sc.partners) - 1; last >= 0 && sc.partners[last].hi == column {
			sc.partners[last].hi++
		} else {
			sc.partners = append(sc.partners, span{column, column + 1})
		}
	}
	sc.partners = addSpan(sc.partners, len(e.order), e.mixableColumns)
	return sc.partners
}

// common appends to dst the columns that are in both lists of runs.
func common(dst, a, b []span) []span {
	for _, x := range a {
		for _, y := range b {
			dst = addSpan(dst, max(x.lo, y.lo), min(x.hi, y.hi))
		}
	}
	return dst
}
