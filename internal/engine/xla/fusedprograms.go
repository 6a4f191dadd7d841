package xla

import (
	"errors"
	"fmt"
	"math"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/mixpool"
	"github.com/metrixml/metrix/model"
)

// newHead begins a program for a shard, with the weights and running statistics as its first arguments.
func (f *fusion) newHead(c *comparison, shard int) (*lowering, *share) {
	l := newLowering(f.network, f.precision, key{stage: model.Head, mode: engine.Frozen, rows: f.n}, len(f.blocks.Weights))
	v := &invocation{builder: &l.builder, device: c.client, arguments: []handle{c.weights, c.buffers}}
	lo, hi := c.anchors*shard/c.shards, c.anchors*(shard+1)/c.shards
	return l, &share{invocation: v, of: c, lo: lo, n: hi - lo, shard: shard}
}

// featureMaps reads a vector of n feature maps.
func (l *lowering) featureMaps(x tensor, n int) tensor {
	in := l.network.Features
	return l.channelsLast(l.reshape(x, n, in.C, in.H, in.W))
}

// headGradient returns the gradient of the head's parameters from the last backward pass, or nil if the head has no parameters.
func (l *lowering) headGradient() []tensor {
	if lo, hi := l.network.StageRange(model.Head); lo == hi {
		return nil
	}
	l.zeros(l.network.Params, l.gradients, func(p model.Param) bool { return p.Stage == model.Head })
	block, _ := l.block(l.network.Params, l.gradients)
	return []tensor{block}
}

// headOutline is what the programs of a fused head add to an outline, the key under which a program is written only once (script.go).
type headOutline struct {
	name                       string
	classRows                  int
	crosses, bfloat16, counted bool
}

// perform starts one of the programs of a shard. write may set the error of s. counted says that the program takes the counts of
// non-zero terms as an argument.
func (f *fusion) perform(s *share, name string, counted bool, write func() []tensor) ([]handle, error) {
	return s.perform(headOutline{name, f.ClassRows, f.crossesShards(), f.BFloat16, counted}, write)
}

// embed starts the head of a shard.
func (f *fusion) embed(c *comparison, shard int, maps handle) ([]handle, error) {
	l, s := f.newHead(c, shard)
	x := s.argument("f32", f.n*f.network.Features.Size(), maps)
	return f.perform(s, "embed", false, func() []tensor {
		y, _, err := l.layers(f.network.Head, l.featureMaps(x, f.n))
		if err != nil {
			s.err = err
			return nil
		}
		return []tensor{l.flat(y)}
	})
}

// mixupArguments are the first arguments of the program of mixAndCompare: the shard's feature maps, the index of its first row, the
// feature maps of the whole batch, and all shards' counts of non-zero terms. partners and counts may be absent.
type mixupArguments struct{ maps, first, partners, counts tensor }

// mixAndCompare starts mixup and loss of a shard, and their backward pass. It adds to the sums of c. It returns the loss, the gradient
// with respect to the shard's feature maps as first partners, and the gradient of the head's parameters. While c is counting, it only
// returns termKinds values for each row of the shard: the counts in the first row, and zeros in the others.
func (f *fusion) mixAndCompare(c *comparison, shard int, maps, partners, counts handle) ([]handle, error) {
	l, s := f.newHead(c, shard)
	size, rows := f.network.Features.Size(), f.Batch.Size()
	in := mixupArguments{maps: s.argument("f32", f.n*size, maps), first: s.constant(shard * f.n)}
	if f.crossesShards() {
		in.partners = s.argument("f32", rows*size, partners)
	}
	if counts != nil {
		in.counts = s.argument("f32", rows*termKinds, counts)
	}
	out, err := f.perform(s, "mixup", counts != nil, func() []tensor { return f.writeMixup(l, s, in) })
	if err != nil || c.counting {
		return out, err
	}
	return f.addToSums(c, out)
}

// writeMixup writes the program of mixAndCompare. Each of the f.n feature maps in a is mixed with each of the m partners in b.
// s.write writes the loss, and calls s.mixes for its mixed part. The head keeps the run's precision, and the loss uses the highest.
func (f *fusion) writeMixup(l *lowering, s *share, in mixupArguments) []tensor {
	m, pooling := f.n, mixpool.Of(f.network)
	a := l.featureMaps(in.maps, f.n)
	b, first := a, l.reshape(in.first)
	if f.crossesShards() {
		m = f.Batch.Size()
		b = l.featureMaps(in.partners, m)
	}
	var ordered orderedShard
	// With an order, the loss takes the rows class by class (package classorder). The shard's rows in that order may come from any
	// shard of the batch, so a is looked up among the partners.
	if s.of.order != nil {
		ordered = s.orderedShard(first, f.n)
		a = l.featureMaps(l.lookup(l.reshape(in.partners, m, f.network.Features.Size()), ordered.rows), f.n)
	}
	if f.BFloat16 {
		a, b = l.toBFloat16(a), l.toBFloat16(b)
	}
	if in.counts.from != nil {
		s.counted = l.sum(l.as("f64", l.reshape(in.counts, f.Batch.Size(), termKinds)), 0)
	}
	var da, db tensor
	precision := l.precision // the precision of the head's products
	s.mixes = func(labels tensor) {
		pairs, own := tensor{dims: []int{f.n, m}}, l.window(labels, first, f.n)
		// Lambda is one number for the step, unless it is drawn for each pair (PerPair) or for each row (Draws).
		lambda := l.spread(s.numbered(0), pairs)
		if f.Mix.PerPair != nil {
			lambda = l.reshape(sent(s, func(s *share) []float32 { return s.lambdasOfShard(m) }), f.n, m)
		} else if f.Mix.Draws != nil {
			byRow, _ := s.draws(first, f.n)
			lambda = l.spread(byRow, pairs, 0)
		}
		if !f.crossesShards() {
			labels = own
		}
		if s.of.order != nil { // the partners keep the order of the batch
			labels = l.lookup(labels, ordered.positions)
		}
		l.precision = precision
		pooled, toMaps := l.poolMixes(pooling, a, b, lambda)
		y, toPooled, err := l.layers(pooling.Rest.Head, pooled)
		if err != nil {
			s.err = err
			return
		}
		l.precision = "HIGHEST"
		// each repeats a value of the first rows (at is 0) or of the partners (at is 1) for every mix. The last argument of
		// compareWithOwnClasses lists the shard's classes, by the label of every ClassRows-th row.
		each := func(x tensor, at int) tensor { return l.reshape(l.spread(x, pairs, at), f.n*m) }
		places := l.do("add", l.numbering(own, 0), l.spread(first, own))
		s.compareWithOwnClasses(mixedRows{l.reshape(y, f.n*m, f.Batch.Dim), each(own, 0), each(labels, 1), each(places, 0), l.reshape(lambda, f.n*m)},
			l.slice(own, []int{0}, []int{f.n}, []int{f.ClassRows}))
		l.precision = precision
		da, db = toMaps(toPooled(l.reshape(s.dMixed, y.dims...)))
		l.precision = "HIGHEST"
	}
	l.precision = "HIGHEST"
	results := s.write()
	// The gradient with respect to the partners becomes a further result if they come from the whole batch. Within a shard, a and b are
	// the same feature maps, so their gradients are added. A program that only counts pads its counts to termKinds values for each row.
	switch {
	case s.err != nil:
		return nil
	case s.of.counting:
		return []tensor{l.pad(l.as("f32", results[0]), l.number(tensor{kind: "f32"}, 0), []int{0}, []int{(f.n - 1) * termKinds}, []int{0})}
	case s.of.order != nil: // the first rows are partners too, and belong to any shard
		results = append(results, l.flat(l.channelsFirst(l.do("add", db, ordered.toBatch(da, db)))))
		da = l.number(da, 0)
	case f.crossesShards():
		results = append(results, l.flat(l.channelsFirst(db)))
	default:
		da = l.do("add", da, db)
	}
	return append(append(results, l.flat(l.channelsFirst(da))), l.headGradient()...)
}

// addToSums adds the gradients among the results of mixAndCompare to the sums of c, and returns the other results.
func (f *fusion) addToSums(c *comparison, out []handle) (others []handle, err error) {
	// out has the loss, and then a gradient for each sum. The floats of the shard before are converted to exact sums only now. So the
	// last shard's gradients stay floats, which the collective converts.
	for i, to := range c.sums {
		if to.shard != nil {
			// Sum 1 is that of the proxies if the loss has any, and only their gradients are rounded.
			err = errors.Join(err, c.accumulate(to, f.training.Short && i == 1 && !c.own()))
		}
		to.shard = out[1+i]
	}
	return append(out[:1:1], out[1+len(c.sums):]...), err
}

// lambdasOfShard draws the lambdas of the shard's rows with their m partners, which are the whole batch or the shard.
func (s *share) lambdasOfShard(m int) (all []float32) {
	drawn := make([]float32, s.of.Batch.Size())
	n, from := len(drawn)/s.of.shards, 0
	if m < len(drawn) {
		from = s.shard * n
	}
	for i := range n {
		s.of.Mix.PerPair(drawn, s.of.order.Row(s.shard*n+i))
		all = append(all, drawn[from:from+m]...)
	}
	return all
}

// backwardHead starts the backward pass through the head of a shard, given what mixAndCompare has returned after the loss, and the exact
// sums of the gradients with respect to all embeddings and partners. It returns the whole gradient with respect to the feature maps.
func (f *fusion) backwardHead(c *comparison, shard int, maps handle, mixed []handle, dEmbeddings, dPartners handle) (handle, error) {
	l, s := f.newHead(c, shard)
	size, rows := f.network.Features.Size(), f.Batch.Size()
	offset := s.constant(shard * f.n)
	x := s.argument("f32", f.n*size, maps)
	byEmbeddings := s.argument("i64", rows*f.Batch.Dim, dEmbeddings)
	byMixes := []tensor{s.argument("f32", f.n*size, mixed[0])}
	if len(mixed) > 1 {
		byMixes = append(byMixes, s.argument("f32", f.blocks.Head.Len(), mixed[1]))
	}
	var byPartners tensor
	if f.crossesShards() {
		byPartners = s.argument("i64", rows*size, dPartners)
	}
	out, err := f.perform(s, "backward", false, func() []tensor {
		first := l.reshape(offset)
		// own takes the shard's rows from an exact sum over the whole batch, as floats.
		own := func(sums tensor) tensor {
			return l.fromUnits(l.window(l.reshape(sums, rows, sums.size()/rows), first, f.n))
		}
		y, back, err := l.layers(f.network.Head, l.featureMaps(x, f.n))
		if err != nil {
			s.err = err
			return nil
		}
		results := append([]tensor{l.flat(l.channelsFirst(back(l.reshape(own(byEmbeddings), y.dims...))))}, l.headGradient()...)
		for i, r := range results {
			results[i] = l.do("add", r, byMixes[i])
		}
		if f.crossesShards() {
			results[0] = l.do("add", results[0], l.flat(own(byPartners)))
		}
		return results
	})
	if err != nil {
		return nil, err
	}
	// The second result is the gradient of the head's parameters. It completes the shard, and is added to the step's sums.
	if len(out) > 1 {
		err = c.sum(f.blocks.Head, out[1], true)
	}
	return out[0], err
}

// poolMixes pools lambda[i, j] a[i] + (1 - lambda[i, j]) b[j] for all i and j, as package mixpool does, with the backward pass. The
// mixes exist only within reductions, which XLA fuses with what they reduce.
func (l *lowering) poolMixes(p *mixpool.Pooling, a, b, lambda tensor) (tensor, func(dy tensor) (da, db tensor)) {
	n, m, channels := a.dims[0], b.dims[0], p.Channels()
	linear, withMax := p.Parts()
	pairs, sides := tensor{dims: []int{n, m, channels}}, [2]tensor{a, b}
	weights := [2]tensor{lambda, l.do("subtract", l.number(lambda, 1), lambda)}
	// mix returns the mixes of x, with the dimensions of like. The two dimensions of the pairs come first.
	mix := func(like tensor, x [2]tensor, rest ...int) tensor {
		for i := range x {
			x[i] = l.do("multiply", l.spread(weights[i], like, 0, 1), l.spread(x[i], like, append([]int{i}, rest...)...))
		}
		return l.do("add", x[0], x[1])
	}
	var pooled, flat [2]tensor
	var toMaps [2]back
	for i, x := range sides {
		pooled[i], toMaps[i] = l.linearPart(linear, x)
		pooled[i], flat[i] = l.reshape(pooled[i], x.dims[0], channels), l.reshape(x, x.dims[0], x.dims[1]*x.dims[2], x.dims[3])
	}
	y, all := mix(pairs, pooled, 2), tensor{dims: []int{n, m, flat[0].dims[1], channels}}
	var position tensor
	if withMax {
		var largest tensor
		largest, position = l.argmax(mix(all, flat, 2, 3), 2)
		y = l.do("add", y, largest)
	}
	return l.reshape(y, n*m, 1, 1, channels), func(dy tensor) (da, db tensor) {
		var d [2]tensor
		for i, x := range sides {
			weighted := l.do("multiply", l.spread(weights[i], pairs, 0, 1), l.reshape(dy, pairs.dims...))
			d[i] = toMaps[i](l.sum(weighted, 1-i))
			if withMax {
				there := l.compare("EQ", l.spread(position, all, 0, 1, 3), l.numbering(all, 2))
				weighted = l.spread(weighted, all, 0, 1, 3)
				d[i] = l.do("add", d[i], l.reshape(l.sum(l.do("select", there, weighted, l.number(weighted, 0)), 1-i), x.dims...))
			}
		}
		return d[0], d[1]
	}
}

// linearPart writes the linear part of a pooling of mixes; see package mixpool. It is zero for max pooling alone.
func (l *lowering) linearPart(linear model.PoolTokens, x tensor) (tensor, back) {
	if linear.Class || linear.Mean {
		return l.poolTokens(&linear, x)
	}
	zeros := l.number(tensor{kind: x.kind, dims: []int{x.dims[0], 1, 1, x.dims[3]}}, 0)
	return zeros, func(tensor) tensor { return l.number(x, 0) }
}

// argmax returns the maximum of floats over a dimension, and its first position. It needs only one reduction, over integer keys that are
// ordered as the floats are, and that have the position in their lowest bits.
func (b *builder) argmax(x tensor, over int) (largest, position tensor) {
	// The position is stored as last minus its index, so that the first of equal values has the largest key.
	const bits, last = 24, 1<<24 - 1
	integer := func(like tensor, v int64) tensor { return b.fill(like, fmt.Sprint(v)) }
	ordered := func(x tensor) tensor { // this mapping is its own inverse
		return b.do("xor", x, b.do("and", b.do("shift_right_arithmetic", x, integer(x, 31)), integer(x, math.MaxInt32)))
	}
	keys := b.as("i64", ordered(b.op("bitcast_convert", "", "i32", x.dims, x)))
	keys = b.do("or", b.do("shift_left", keys, integer(keys, bits)), b.do("subtract", integer(keys, last), b.as("i64", b.numbering(x, over))))
	keys = b.reduce("maximum", keys, b.fill(tensor{kind: "i64"}, fmt.Sprint(int64(math.MinInt64))), over)
	largest = ordered(b.as("i32", b.do("shift_right_arithmetic", keys, integer(keys, bits))))
	return b.op("bitcast_convert", "", "f32", largest.dims, largest), b.as("i32", b.do("subtract", integer(keys, last), b.do("and", keys, integer(keys, last))))
}

// gatherShards returns the program that joins the shards of all devices in the order of the batch. The shards were dealt to the
// devices round-robin, and each device has turns of them.
func gatherShards(size, turns, devices int) program {
	b := &builder{function: &function{}}
	own := make([]tensor, turns)
	for i := range own {
		own[i] = b.input("f32", size)
	}
	x := b.join(0, own...)
	if devices > 1 {
		x = b.transpose(b.reshape(b.allGather(x, devices), devices, turns, size), 1, 0, 2)
	}
	return b.program(b.reshape(x, x.size()))
}
