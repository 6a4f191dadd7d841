package xla

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/metrix"
)

// share writes the program for the share of the loss that the anchors [lo, lo+n) contribute. Package metrix defines the loss.
//
// A matrix of similarities has a row for each anchor and a column for each candidate. The candidates of the cross-batch memory come last.
// The similarities of mixed pairs have a third dimension between the two, for the first rows (first partners) of an anchor's pairs. As in
// package metrix, no mixed embedding is ever materialised. Similarities of mixes of length r are accurate to about 1e-7 / r^2.
//
// The program is written once, so whatever changes from step to step must be an argument: given, sent and kept declare one (script.go).
// comparison.own says that the loss has no proxies, so that the rows of the batch are both anchors and candidates.
type share struct {
	*invocation
	of     *comparison
	lo, n  int
	shard  int     // index of the shard in the batch
	script *script // the script that is being recorded

	numbers          tensor // lambda, the weight of the mixed part, and the factors of metrix.Loss.Factors
	anchors, columns side
	first            tensor // index of the first anchor
	places           tensor // indices of the anchors in the batch
	h, negative      tensor // the similarities, and a mask of the negatives

	clean, mixed          tensor // the clean and the mixed loss
	dh                    tensor // gradient with respect to h
	dAnchors, dCandidates tensor // gradients with respect to the rows of anchors and candidates
	dMixed                tensor // gradient with respect to rows that were mixed before the loss

	// mixes, if not nil, makes mixed rows within the program and compares them, given the labels of the batch.
	mixes                   func(labels tensor)
	allAnchors, dAllAnchors tensor // the anchors of all shares, and what mixes adds to their gradient

	counts  []tensor // numbers of terms above zero, if the program only counts
	counted tensor   // the counts of all shares, if the program computes the factors from them
}

// termKinds is the number of counts of non-zero terms: positive and negative, each clean and mixed.
const termKinds = 4

// side is one side of a comparison: rows with their classes.
type side struct{ rows, labels tensor }

// nobody is a class that no row has.
const nobody = math.MinInt32

// write writes the program. It returns both parts of the loss and the gradients with respect to rows, and to proxies
// and mixed rows if there are any.
func (s *share) write() []tensor {
	x := s.of
	s.numbers = kept(s, x.ofTerm("numbers"), func(x *comparison) []float32 { return x.numbers })
	// For a mean over the non-zero terms, each factor is the number of anchors over the count of its terms, or 0 without terms.
	if n := s.counted; n.from != nil {
		factors := s.do("select", s.compare("GT", n, s.number(n, 0)), s.do("divide", s.number(n, float64(x.anchors)), n), n)
		s.numbers = s.join(0, s.part(s.numbers, engine.Part{Hi: 2}), s.as("f32", factors))
	}
	first := s.reshape(s.given(func(s *share) tensor { return s.constant(s.lo) }))
	s.first = first
	rows, toRows := s.rows()
	examples := side{rows, s.labels()}
	anchors, candidates := examples, examples
	var toProxies back
	if !x.own() {
		var proxies side
		proxies, toProxies = s.proxies()
		if x.loss.Anchors == metrix.Proxy {
			anchors = proxies
		} else {
			candidates = proxies
		}
	}
	s.allAnchors, s.anchors = anchors.rows, side{s.window(anchors.rows, first, s.n), s.window(anchors.labels, first, s.n)}
	s.places = s.do("add", s.numbering(s.anchors.labels, 0), s.spread(first, s.anchors.labels))
	s.columns = s.withMemory(candidates)
	s.dAnchors, s.dCandidates = s.number(s.anchors.rows, 0), s.number(candidates.rows, 0)
	s.compareClean()
	// The mixed part is absent if its weight is 0. Otherwise the program makes the mixes itself (a fused step), or is given the embeddings
	// of mixed images or feature maps, or mixes embeddings, if any anchor has a first row to mix.
	switch {
	case x.Mix.Weight == 0:
	case s.mixes != nil:
		s.mixes(examples.labels)
	case x.Mix.Rows != nil:
		s.compareMixed(s.givenMixes())
	case x.firsts > 0:
		s.comparePairs()
	}
	if s.of.counting {
		if len(s.counts) == 2 { // nothing is mixed
			s.counts = append(s.counts, s.fill(tensor{kind: "i32", dims: []int{2}}, "0"))
		}
		return []tensor{s.join(0, s.counts...)}
	}
	s.dAnchors = s.do("add", s.dAnchors, s.product(s.dh, s.columns.rows, 1, 0))
	s.dCandidates = s.do("add", s.dCandidates, s.product(s.leading(x.candidates(), s.dh, 1), s.anchors.rows, 0, 0))

	// whole is the gradient with respect to all anchors, which is zero outside this share.
	whole := s.number(anchors.rows, 0)
	whole = s.op("dynamic_update_slice", "", "f32", whole.dims, whole, s.dAnchors, first, s.fill(first, "0"))
	if s.dAllAnchors.from != nil {
		whole = s.do("add", whole, s.dAllAnchors)
	}
	results := []tensor{s.join(0, s.reshape(s.clean, 1), s.reshape(s.mixed, 1))}
	switch {
	case x.own():
		results = append(results, toRows(s.do("add", s.dCandidates, whole)))
	case x.loss.Anchors == metrix.Proxy:
		results = append(results, toRows(s.dCandidates), toProxies(whole))
	default:
		results = append(results, toRows(whole), toProxies(s.dCandidates))
	}
	if x.Mix.Rows != nil && s.mixes == nil {
		results = append(results, s.dMixed)
	}
	for i, r := range results {
		results[i] = s.reshape(r, r.size())
	}
	return results
}

// rows returns the rows of the batch, with the backward pass. If the batch includes mixes within a class, a matrix product makes them,
// because the backward pass would otherwise be a scatter.
func (s *share) rows() (tensor, back) {
	x, b := s.of, s.of.Batch
	rows := s.reshape(kept(s, "rows", func(x *comparison) []float32 { return x.Batch.Embeddings }), len(b.Embeddings)/b.Dim, b.Dim)
	// With an order, the program takes the rows class by class, and their gradients go back to the order of the batch.
	if x.order != nil {
		order, positions := s.orderOfRows()
		return s.lookup(rows, order), func(d tensor) tensor { return s.lookup(d, positions) }
	}
	if x.mixes == nil {
		return rows, func(d tensor) tensor { return d }
	}
	shares := tensor{dims: []int{len(x.mixes), rows.dims[0]}}
	of := func(name string, partner func(p metrix.Pair) (row int32, share float32)) tensor {
		weight := s.spread(kept(s, name+" shares", func(x *comparison) []float32 {
			weights := make([]float32, len(x.mixes))
			for i, p := range x.mixes {
				_, weights[i] = partner(p)
			}
			return weights
		}), shares, 0)
		number := s.spread(kept(s, name+" partners", func(x *comparison) []int32 {
			numbers := make([]int32, len(x.mixes))
			for i, p := range x.mixes {
				numbers[i], _ = partner(p)
			}
			return numbers
		}), shares, 0)
		return s.do("select", s.compare("EQ", number, s.numbering(shares, 1)), weight, s.number(weight, 0))
	}
	mix := s.do("add",
		of("first", func(p metrix.Pair) (int32, float32) { return p.I, p.Lambda }),
		of("second", func(p metrix.Pair) (int32, float32) { return p.J, 1 - p.Lambda }))
	return s.product(mix, rows, 1, 0), func(d tensor) tensor { return s.product(mix, d, 0, 0) }
}

// proxies returns the proxies among the weights, normalised to unit rows, with the backward pass.
func (s *share) proxies() (side, back) {
	b := s.of.blocks
	weights := s.given(func(s *share) tensor { return s.argument("f32", len(b.Weights), s.of.weights) })
	raw := s.part(weights, b.Proxies)
	unit, toRaw := s.l2Norm(s.reshape(raw, b.Proxies.Len()/s.of.Batch.Dim, s.of.Batch.Dim, 1, 1))
	rows := s.reshape(unit, unit.dims[:2]...)
	classes := s.numbering(tensor{dims: rows.dims[:1]}, 0)
	// A class may have several proxies, which are consecutive.
	if n := s.of.loss.Centers; n > 1 {
		classes = s.do("divide", classes, s.fill(classes, fmt.Sprint(n)))
	}
	return side{rows, classes}, func(d tensor) tensor { return toRaw(s.reshape(d, unit.dims...)) }
}

// labels returns the labels of the batch.
func (s *share) labels() tensor {
	// Classes that are numbered in order and equally large need no upload.
	if k := s.of.classRows; k > 0 {
		rows := s.numbering(tensor{dims: []int{s.of.Batch.Size()}}, 0)
		return s.do("divide", rows, s.fill(rows, fmt.Sprint(k)))
	}
	return kept(s, s.of.ofTerm("labels"), func(x *comparison) []int32 { return x.Batch.Labels })
}

// withMemory appends the rows of the cross-batch memory to x.
func (s *share) withMemory(x side) side {
	b, n := s.of.Batch, s.of.memory
	if n == 0 {
		return x
	}
	rows := s.given(func(s *share) tensor {
		stored, err := s.of.memoryRows()
		s.err = errors.Join(s.err, err)
		return s.argument("f32", stored.n, stored.at)
	})
	labels := kept(s, "memory labels", func(x *comparison) []int32 {
		own := x.Batch.MemoryLabels
		return slices.Concat(own, slices.Repeat([]int32{nobody}, x.memory-len(own)))
	})
	return side{s.join(0, x.rows, s.reshape(rows, n, b.Dim)), s.join(0, x.labels, labels)}
}

// evaluate returns the part of the loss that some terms make, and the gradient with respect to their similarities.
func (s *share) evaluate(t terms, mixed bool) (value, ds tensor) {
	if s.of.counting {
		positive, negative := s.of.loss.above(t)
		s.counts = append(s.counts, s.tally(positive), s.tally(negative))
		return s.number(tensor{kind: "f64"}, 0), s.number(t.s, 0)
	}
	rows := tensor{kind: "f64", dims: t.s.dims[:1]}
	groups := t.s.dims[0] / s.n // an anchor has a row for each group of its negatives
	// Of s.numbers, 1 is the weight of the mixed part, 2 and 3 are the factors of the clean part, and 4 and 5 those of the mixed part.
	each := func(i int) tensor { return s.spread(s.as("f64", s.numbered(i)), rows) }
	factors, d := [2]tensor{each(2), each(3)}, s.number(rows, s.of.loss.weight/float64(s.of.anchors*groups))
	if mixed {
		factors, d = [2]tensor{each(4), each(5)}, s.do("multiply", d, each(1))
	}
	y, toTerms := s.of.loss.formula(t, factors)
	return s.sum(s.do("multiply", y, d), 0), toTerms(d)
}

// tally counts the elements of x that are true.
func (s *share) tally(x tensor) tensor {
	return s.reshape(s.reduce("add", s.as("i32", x), s.fill(tensor{kind: "i32"}, "0"), append([]int{0}, innerDims(x)...)...), 1)
}

// numbered returns element i of s.numbers.
func (s *share) numbered(i int) tensor {
	return s.reshape(s.part(s.numbers, engine.Part{Lo: i, Hi: i + 1}))
}

// compareClean compares anchors with candidates.
func (s *share) compareClean() {
	s.h = s.product(s.anchors.rows, s.columns.rows, 1, 1)
	labels := s.spread(s.columns.labels, s.h, 1)
	positive := s.compare("EQ", s.spread(s.anchors.labels, s.h, 0), labels)
	s.negative = s.do("and", s.do("not", positive), s.compare("NE", labels, s.fill(labels, fmt.Sprint(nobody))))
	if s.of.grouped.groups > 0 {
		s.clean, s.dh = s.compareGroups()
		s.mixed = s.number(s.clean, 0)
		return
	}
	itself := s.compare("EQ", s.spread(s.places, s.h, 0), s.numbering(s.h, 1))
	if s.of.own() {
		positive = s.do("and", positive, s.do("not", itself))
	}
	negative := s.negative
	if s.of.loss.mine {
		positive, negative = s.mine(s.h, positive, negative)
	}
	h := s.h
	// Some losses count the anchor among its own positives, with the constant similarity 1.
	if s.of.loss.self {
		h, positive = s.do("select", itself, s.number(h, 1), h), s.do("or", positive, itself)
	}
	if s.of.counting && s.of.own() && s.of.loss.Listwise == nil { // a row that equals the anchor must not count as a term through float32 rounding
		self := s.sum(s.do("select", itself, h, s.number(h, 0)), 1)
		h = s.do("select", s.compare("EQ", h, s.spread(self, h, 0)), s.number(h, 1), h)
	}
	t := terms{builder: s.builder, s: h, label: s.as("f32", positive), member: s.as("f32", s.do("or", positive, negative))}
	// A loss that ranks the positives gets a list of their columns.
	if s.of.loss.lists {
		t.itself = itself
		t.at = s.reshape(sent(s, (*share).pairs), s.n, s.of.firsts)
	}
	if s.of.loss.Margin != nil {
		t.margin = kept(s, "margins", (*comparison).margins)
	}
	s.clean, s.dh = s.evaluate(t, false)
	if s.of.loss.self {
		s.dh = s.do("select", itself, s.number(s.dh, 0), s.dh)
	}
	s.mixed = s.number(s.clean, 0)
}

// mine keeps negatives more similar than the least similar positive and positives less similar than the most similar
// negative, each by more than -epsilon.
func (s *share) mine(h, positive, negative tensor) (p, n tensor) {
	greatest := func(of, x tensor) tensor {
		most := s.largest(s.do("select", of, x, s.lowest(x)), 1)
		return s.spread(s.do("add", most, s.number(most, s.of.loss.epsilon)), x, 0)
	}
	away := s.do("negate", h)
	return s.do("and", positive, s.compare("LT", h, greatest(negative, h))), s.do("and", negative, s.compare("LT", away, greatest(positive, away)))
}

// comparePairs compares anchors with the mixes of embeddings:
//
//	s(a, mix(p, n)) = first h[a, p] + second h[a, n],  first = lambda / |mix|,  second = (1 - lambda) / |mix|
func (s *share) comparePairs() {
	x, m := s.of, s.of.candidates()
	if x.Mix.Memory {
		m += x.memory
	}
	columns := s.leading(m, s.columns.rows, 0)
	at := sent(s, (*share).pairs)
	firsts := s.lookup(columns, at)
	// g has the similarities between the two rows of each mix.
	g := s.reshape(s.product(firsts, columns, 1, 1), s.n, x.firsts, m)
	lambda := s.lambdas(g)
	first, second := s.sides(lambda, s.squared(lambda, g, firsts, columns))

	at = s.spread(s.reshape(at, s.n, x.firsts), g, 0, 1)
	here, zero := s.compare("EQ", at, s.numbering(g, 2)), s.number(g, 0)
	toSecond, toFirst := s.spread(s.leading(m, s.h, 1), g, 0, 2), s.number(g, 1)
	// If anchors are themselves mixed with their negatives, h[a, p] is the constant 1. Otherwise it is selected from h.
	if !x.withAnchor() {
		toFirst = s.spread(s.sum(s.do("select", here, toSecond, zero), 2), g, 0, 1)
	}
	var itself tensor // pairs that begin with the anchor, whose similarity to it is the constant 1
	if x.pairTypesDiffer() {
		itself = s.compare("EQ", at, s.spread(s.places, g, 0))
		toFirst = s.do("select", itself, s.number(g, 1), toFirst)
	}
	similar := s.do("add", s.do("multiply", first, toFirst), s.do("multiply", second, toSecond))
	member := s.as("f32", s.do("and", s.spread(s.mixable(m), g, 0, 2), s.compare("GE", at, s.fill(at, "0"))))
	var c tensor
	s.mixed, c = s.evaluate(terms{builder: s.builder, s: similar, label: s.do("multiply", member, lambda), member: member}, true)

	// c is the gradient with respect to the mixes' similarities. It goes to h directly, and to the rows through the mixes' lengths (dg).
	byFirst, bySecond := s.do("multiply", c, first), s.do("multiply", c, second)
	dh := s.sum(bySecond, 1)
	if !x.withAnchor() {
		variable := here
		if x.pairTypesDiffer() {
			variable = s.do("and", here, s.do("not", itself))
		}
		dh = s.do("add", dh, s.sum(s.do("select", variable, s.spread(s.sum(byFirst, 2), g, 0, 1), zero), 1))
	}
	s.dh = s.do("add", s.dh, s.pad(dh, s.number(tensor{kind: "f32"}, 0), []int{0, 0}, []int{0, s.h.dims[1] - m}, []int{0, 0}))
	dg := s.reshape(s.do("negate", s.do("multiply", s.do("multiply", byFirst, second), similar)), s.n*x.firsts, m)
	// The gradient with respect to first rows goes back by a product, because a scatter has no fixed order.
	here = s.as("f32", s.reshape(here, dg.dims...))
	for _, d := range []tensor{s.product(dg, firsts, 0, 0), s.product(here, s.product(dg, columns, 1, 0), 0, 0)} {
		s.dCandidates = s.do("add", s.dCandidates, s.leading(x.candidates(), d, 0))
	}
}

// pairs lists the first rows of the pairs of the share's anchors.
func (s *share) pairs() []int32 { return s.of.pairs(s.lo, s.lo+s.n) }

// lambdas returns the lambda of each mixed pair, with the dimensions of g.
func (s *share) lambdas(g tensor) tensor {
	switch mix := s.of.Mix; {
	case mix.PerPair != nil:
		columns := g.dims[2]
		return s.reshape(sent(s, func(s *share) []float32 { return s.of.lambdas(s.pairs(), columns) }), g.dims...)
	case mix.Draws != nil:
		return s.spread(perAnchor(s, func(x *comparison, row int) float32 { return x.Mix.Draws[row].Lambda }), g, 0)
	}
	return s.spread(s.numbered(0), g)
}

// squared returns the squared length of the mixes, from the similarities g of their partners. For nearly opposite rows, g gives the length
// only roughly, which could change whether terms are above zero. So for a mean over the non-zero terms, it is computed from the rows.
func (s *share) squared(lambda, g, firsts, columns tensor) tensor {
	rest := s.do("subtract", s.number(lambda, 1), lambda)
	if s.of.loss.Reduction != metrix.MeanOverNonZero {
		squares := s.do("add", s.do("multiply", lambda, lambda), s.do("multiply", rest, rest))
		return s.do("add", squares, s.do("multiply", s.scale(s.do("multiply", lambda, rest), 2), g))
	}
	lambda, rest, firsts, columns = s.as("f64", lambda), s.as("f64", rest), s.as("f64", firsts), s.as("f64", columns)
	wide := s.reshape(s.product(firsts, columns, 1, 1), g.dims...)
	length := func(rows tensor, at ...int) tensor {
		x := s.sum(s.do("multiply", rows, rows), 1)
		if len(at) > 1 {
			x = s.reshape(x, g.dims[:2]...)
		}
		return s.spread(x, wide, at...)
	}
	first, second := s.do("multiply", s.do("multiply", lambda, lambda), length(firsts, 0, 1)), s.do("multiply", s.do("multiply", rest, rest), length(columns, 2))
	return s.as("f32", s.do("add", s.do("add", first, second), s.do("multiply", s.scale(s.do("multiply", lambda, rest), 2), wide)))
}

// sides returns the weights first and second of comparePairs. A mix of opposite rows has no direction, and both weights are then 0.
func (s *share) sides(lambda, squared tensor) (first, second tensor) {
	rest := s.do("subtract", s.number(lambda, 1), lambda)
	const shortest = 1e-6
	inverse := s.do("select", s.compare("LT", squared, s.number(squared, shortest)), s.number(squared, 0), s.do("rsqrt", squared))
	return s.do("multiply", lambda, inverse), s.do("multiply", rest, inverse)
}

// mixable says which of the first m columns are mixed for an anchor: all its negatives, or only the hardest ones.
// Of equally similar negatives, the first wins.
func (s *share) mixable(m int) tensor {
	negative := s.amongPartners(s.leading(m, s.negative, 1))
	if s.of.Mix.Hardest == 0 {
		return negative
	}
	h, of := s.leading(m, s.h, 1), tensor{dims: []int{s.n, m, m}}
	this, other := s.spread(h, of, 0, 1), s.spread(h, of, 0, 2)
	earlier := s.compare("LT", s.numbering(of, 2), s.numbering(of, 1))
	harder := s.do("or", s.compare("GT", other, this), s.do("and", s.compare("EQ", other, this), earlier))
	rank := s.sum(s.as("f32", s.do("and", harder, s.spread(negative, of, 0, 2))), 2)
	return s.do("and", negative, s.compare("LT", rank, s.number(rank, float64(s.of.Mix.Hardest))))
}

// mixedRows are embeddings of mixes. Each mix has the class and the index (first) of its first row, the class of its other row, and
// its lambda.
type mixedRows struct{ rows, class, other, first, lambda tensor }

// givenMixes gives the program the embeddings of the mixes that the host has.
func (s *share) givenMixes() mixedRows {
	classes := func(x *comparison, rows []int32) (out []int32) {
		for _, row := range rows {
			out = append(out, x.Batch.Labels[row])
		}
		return out
	}
	rows := kept(s, "mixed", func(x *comparison) []float32 { return x.Mix.Rows.Embeddings })
	return mixedRows{
		s.reshape(rows, len(s.of.Mix.Rows.Lambda), s.of.Batch.Dim),
		kept(s, "first classes", func(x *comparison) []int32 { return classes(x, x.Mix.Rows.First) }),
		kept(s, "second classes", func(x *comparison) []int32 { return classes(x, x.Mix.Rows.Second) }),
		kept(s, "firsts", func(x *comparison) []int32 { return x.Mix.Rows.First }),
		kept(s, "lambdas", func(x *comparison) []float32 { return x.Mix.Rows.Lambda }),
	}
}

// compareMixed compares anchors with the embeddings of mixed images or feature maps. An anchor is compared with the mixes whose first row
// is of its class.
func (s *share) compareMixed(m mixedRows) {
	similar := s.product(s.anchors.rows, m.rows, 1, 1)
	class, other := s.spread(m.class, similar, 1), s.spread(m.other, similar, 1)
	used := s.do("and", s.compare("EQ", s.spread(s.anchors.labels, similar, 0), class), s.compare("NE", class, other))
	// If the anchors are rows and not proxies, the pair type says whether a mix must begin with the anchor or with one of its positives.
	if s.of.loss.Anchors == metrix.Example {
		used = s.do("and", used, s.suitsPairType(m.first, similar))
	}
	member, lambda := s.as("f32", used), s.spread(m.lambda, similar, 1)
	var c tensor
	s.mixed, c = s.evaluate(terms{builder: s.builder, s: similar, label: s.do("multiply", member, lambda), member: member}, true)
	s.dAnchors, s.dMixed = s.product(c, m.rows, 1, 0), s.product(c, s.anchors.rows, 0, 0)
}

// compareWithOwnClasses is compareMixed for the mixes whose first rows are of the given classes. If proxies are the anchors, it uses the
// proxies of these classes, whichever share computes their clean loss.
func (s *share) compareWithOwnClasses(m mixedRows, classes tensor) {
	if s.of.loss.Anchors == metrix.Example {
		s.compareMixed(m)
		return
	}
	own := *s
	own.n, own.anchors = classes.size(), side{s.lookup(s.allAnchors, classes), classes}
	own.compareMixed(m)
	chosen := tensor{dims: []int{own.n, s.allAnchors.dims[0]}} // the gradient goes back by a product, because a scatter has no fixed order
	chosen = s.as("f32", s.compare("EQ", s.spread(classes, chosen, 0), s.numbering(chosen, 1)))
	s.counts, s.mixed, s.dMixed, s.dAllAnchors = own.counts, own.mixed, own.dMixed, s.product(chosen, own.dAnchors, 0, 0)
}
