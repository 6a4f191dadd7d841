package metrix

import (
	"math"
	"slices"

	"github.com/metrixml/metrix/internal/message/errprefix"
	"github.com/metrixml/metrix/internal/numeric/random"
	"github.com/metrixml/metrix/run"
)

// A step can be mixed differently for each class, in two ways. With Mix.Draws, each class has its own lambda and pair type. With
// Mix.Blocks, a class is mixed only with the rows of its own part of the batch. The first half of this file draws and checks such a
// mix, and the second half applies it in an evaluation, which is the state of one call of Loss.Evaluate.

// Draw is the lambda and the pair type with which the anchors of one class are mixed.
type Draw struct {
	Lambda float32
	Pairs  PairType
}

// DrawBatchMix is DrawMix for a batch with the given labels. If the step's level has LevelConfig.Per "class", it fills Mix.Draws.
//
// Every anchor then still sees one lambda and one pair type, with the distribution of the paper, so its expected loss is
// unchanged. But a batch of P classes averages over P draws, so the noise of the draw shrinks as the batch grows.
// Classes draw in the order of their first rows, so their labels' values do not matter. Rows with a negative label draw nothing.
func DrawBatchMix(cfg MixConfig, seed uint64, step run.Step, labels []int32) Mix {
	m := DrawMix(cfg, seed, step)
	level := cfg.At(m.Level) // the settings of the level that this step mixes at
	// A lambda of NaN marks wrong settings, and is left for Evaluate to refuse.
	if m.Level == LevelNone || level.Per != "class" || m.Pairs == SameClass || math.IsNaN(m.Lambda) {
		return m
	}
	classNumber := map[int32]int{} // numbers the labels from 0, in the order of their first rows
	for _, label := range labels {
		if _, seen := classNumber[label]; !seen && label >= 0 {
			classNumber[label] = len(classNumber)
		}
	}
	if len(classNumber) == 0 {
		return m
	}
	draws := stratifiedDraws(random.Of(seed, random.ClassMix, uint64(step)), level, m.Pairs, len(classNumber))
	m.Lambda, m.Draws = 0, make([]Draw, len(labels)) // Draws replaces Lambda.
	for row, label := range labels {
		if label >= 0 {
			m.Draws[row] = draws[classNumber[label]]
		}
	}
	return m
}

// stratifiedSamples is the least size of the sample whose quantiles stratifiedDraws takes.
const stratifiedSamples = 1024

// stratifiedDraws returns n draws in random order. Their lambdas are evenly spaced quantiles of a larger sample of the Beta
// distribution, with a random offset, so each by itself has exactly that distribution. If both pair types are mixed, they
// alternate along the quantiles, beginning with first.
func stratifiedDraws(source *random.Rand, level LevelConfig, first PairType, n int) []Draw {
	// The sorted sample is cut into n strata of stride values. Each draw takes the value at one common offset in its own stratum.
	stride := (stratifiedSamples + n - 1) / n
	sample := make([]float64, n*stride)
	for i := range sample {
		sample[i] = source.Beta(level.Alpha, level.Alpha)
	}
	slices.Sort(sample)
	offset := source.IntN(stride)
	draws := make([]Draw, n)
	for i, stratum := range source.Perm(n) {
		draws[i] = Draw{Lambda: float32(sample[stratum*stride+offset]), Pairs: first}
		if level.Pairs == "both" {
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
	// The blocks are ranges of places in this order, and order.Row gives the row at a place. Places and rows are the same unless
	// Batch.ByClass is set, which orders the rows class by class.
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
	block span // the places, in the order evaluation.byClass, of the rows that the class is mixed with; empty means all rows
}

// arrangeMixes sets e.classMixes, by class number. The layout must have been made: e.classNumbers maps each label to its class number,
// and e.counts has an entry for each class. A class without rows in the batch mixes nothing, and keeps the step's lambda and pair type.
func (e *evaluation) arrangeMixes(labels []int32) {
	e.classMixes = resize(e.classMixes, len(e.counts))
	for class := range e.classMixes {
		e.classMixes[class] = classMix{Draw: Draw{Lambda: float32(e.mix.Lambda), Pairs: e.mix.Pairs}}
	}
	inBlocks := e.mix.Blocks > 1 && e.form.Candidates == Example // Proxies lie in no block.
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

// mixesAnchor reports whether the anchors of a class are themselves mixed with their negatives, in place of their positives. Only a
// loss without proxies can do that (anchorsAreCandidates).
func (e *evaluation) mixesAnchor(class int) bool {
	return e.anchorsAreCandidates && e.classMixes[class].Pairs == AnchorNegative
}

// partnersOf returns the columns with which the rows of a class can be mixed. The result uses sc, and is valid until the next call.
//
// The columns are the len(e.order) candidates, sorted by class, and then the rows of the memory. e.positionOf gives a row's column, and
// the class has the columns [class.lo, class.hi). A span, or run, is a range of columns. The first e.mixableColumns may be mixed, which
// include the memory if it is mixed.
//
// Without blocks, the result is all mixable columns, also the class's own. With blocks, it is the negatives in the class's block, and
// the mixable columns of the memory.
func (e *evaluation) partnersOf(sc *scratch, class layoutClass) []span {
	block := e.classMixes[class.number].block
	sc.partners = sc.partners[:0]
	if block.lo == block.hi { // The batch has no blocks.
		sc.partners = append(sc.partners, span{0, e.mixableColumns})
		return sc.partners
	}
	for place := block.lo; place < block.hi; place++ {
		column := e.positionOf[e.byClass.Row(place)]
		if column >= class.lo && column < class.hi { // The class's own rows are no negatives.
			continue
		}
		// The column extends the last run if it follows that, and otherwise begins a run.
		if last := len(sc.partners) - 1; last >= 0 && sc.partners[last].hi == column {
			sc.partners[last].hi++
		} else {
			sc.partners = append(sc.partners, span{column, column + 1})
		}
	}
	sc.partners = addSpan(sc.partners, len(e.order), e.mixableColumns) // addSpan skips an empty range.
	return sc.partners
}

// appendIntersection appends to dst the columns that are in both lists of runs.
func appendIntersection(dst, a, b []span) []span {
	for _, x := range a {
		for _, y := range b {
			dst = addSpan(dst, max(x.lo, y.lo), min(x.hi, y.hi))
		}
	}
	return dst
}
