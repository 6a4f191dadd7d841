package xla

import (
	"errors"
	"fmt"
	"math"

	"github.com/metrixml/metrix/engine"
	"github.com/metrixml/metrix/internal/mixpool"
	"github.com/metrixml/metrix/model"
)

// newHead begins a program that has the weights of the head.
func (f *fusion) newHead(c *comparison) (*lowering, *invocation) {
	l := newLowering(f.network, f.precision, key{stage: model.Head, mode: engine.Frozen, rows: f.n}, len(f.blocks.Weights))
	return l, &invocation{builder: &l.builder, device: c.client, arguments: []handle{c.weights, c.buffers}}
}

// featureMaps reads a vector of n feature maps.
func (l *lowering) featureMaps(x tensor, n int) tensor {
	in := l.network.Features
	return l.channelsLast(l.reshape(x, n, in.C, in.H, in.W))
}

// headGradient is that of the last backward pass; it has no value if the head has no parameters.
func (l *lowering) headGradient() []tensor {
	if lo, hi := l.network.StageRange(model.Head); lo == hi {
		return nil
	}
	l.zeros(l.network.Params, l.gradients, func(p model.Param) bool { return p.Stage == model.Head })
	block, _ := l.block(l.network.Params, l.gradients)
	return []tensor{block}
}

// embed starts the head of a shard.
func (f *fusion) embed(c *comparison, maps handle) ([]handle, error) {
	l, v := f.newHead(c)
	y, _, err := l.layers(f.network.Head, l.featureMaps(v.argument("f32", f.n*f.network.Features.Size(), maps), f.n))
	if err != nil {
		return nil, err
	}
	return v.run(l.flat(y))
}

// written starts a program that has been written, given the vectors of the whole batch that it has waited for.
type written func(ofEmbeddings, ofPartners handle) ([]handle, error)

// mixAndCompare writes mixup and loss of a shard, and their backward pass. The program adds to the sums of c, and returns the loss, the gradient
// with respect to the shard's feature maps as first partners, and that of the head. While c is counting, it only returns termKinds values for
// each row of the shard: the counts in the first row, and zeros in the others.
func (f *fusion) mixAndCompare(c *comparison, shard int, maps, counts handle) (written, error) {
	l, v := f.newHead(c)
	var embeddings, partners awaited
	size, m, pooling := f.network.Features.Size(), f.n, mixpool.Of(f.network)
	a := l.featureMaps(v.argument("f32", f.n*size, maps), f.n)
	b, first := a, l.reshape(v.constant(shard*f.n))
	if f.crossesShards() {
		m = f.Batch.Size()
		b = l.featureMaps(v.argument("f32", m*size, partners.placeholder()), m)
	}
	if f.BFloat16 {
		a, b = l.toBFloat16(a), l.toBFloat16(b)
	}
	lo, hi := c.anchors*shard/c.shards, c.anchors*(shard+1)/c.shards
	s := &share{invocation: v, of: c, lo: lo, n: hi - lo}
	if rows := f.Batch.Size(); counts != nil {
		s.counted = l.sum(l.as("f64", l.reshape(v.argument("f32", rows*termKinds, counts), rows, termKinds)), 0)
	}
	c.sent["rows"] = vector{embeddings.placeholder(), len(f.Batch.Embeddings)}
	var da, db tensor
	var err error
	precision := l.precision // of the head
	s.mixes = func(labels tensor) {
		pairs, own := tensor{dims: []int{f.n, m}}, l.window(labels, first, f.n)
		lambda := l.spread(s.numbered(0), pairs)
		if f.Mix.PerPair != nil {
			lambda = l.reshape(send(v, f.lambdas(shard, m)), f.n, m)
		} else if f.Mix.Draws != nil {
			byRow, _ := s.draws(first, f.n)
			lambda = l.spread(byRow, pairs, 0)
		}
		if !f.crossesShards() {
			labels = own
		}
		l.precision = precision
		pooled, toMaps := l.poolMixes(pooling, a, b, lambda)
		y, toPooled, failed := l.layers(pooling.Rest.Head, pooled)
		if err = failed; err != nil {
			return
		}
		l.precision = "HIGHEST"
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
	c.uploads, v.own = append(c.uploads, v.own...), nil // the program may never be started
	if err != nil {
		return nil, err
	}
	switch {
	case c.counting:
		results = []tensor{l.pad(l.as("f32", results[0]), l.number(tensor{kind: "f32"}, 0), []int{0}, []int{(f.n - 1) * termKinds}, []int{0})}
	case f.crossesShards():
		results = append(results, l.flat(l.channelsFirst(db)))
	default:
		da = l.do("add", da, db)
	}
	if !c.counting {
		results = append(append(results, l.flat(l.channelsFirst(da))), l.headGradient()...)
	}
	p := v.program(results...)
	return func(ofEmbeddings, ofPartners handle) ([]handle, error) {
		embeddings.real, partners.real = ofEmbeddings, ofPartners
		out, err := v.startWith(p, &embeddings, &partners)
		if err != nil || c.counting {
			return out, err
		}
		return f.addToSums(c, out)
	}, nil
}

// addToSums adds the gradients among the results of mixAndCompare to the sums of c, and returns the other results.
func (f *fusion) addToSums(c *comparison, out []handle) (others []handle, err error) {
	for i, to := range c.sums { // the last shard's is left to the collective
		if to.shard != nil {
			err = errors.Join(err, c.settle(to, f.training.Short && i == 1 && !c.own()))
		}
		to.shard = out[1+i]
	}
	return append(out[:1:1], out[1+len(c.sums):]...), err
}

// lambdas draws those of the rows of a shard with their m partners.
func (f *fusion) lambdas(shard, m int) (all []float32) {
	drawn, from := make([]float32, f.Batch.Size()), 0
	if !f.crossesShards() {
		from = shard * f.n
	}
	for i := range f.n {
		f.Mix.PerPair(drawn, shard*f.n+i)
		all = append(all, drawn[from:from+m]...)
	}
	return all
}

// backwardHead writes the backward pass through the head of a shard, given what mixAndCompare has returned after the loss. The program waits for
// the exact sums of the gradients with respect to all embeddings and partners, and returns the whole gradient with respect to the feature maps.
func (f *fusion) backwardHead(c *comparison, shard int, maps handle, mixed []handle) (written, error) {
	l, v := f.newHead(c)
	var dEmbeddings, dPartners awaited
	size, first := f.network.Features.Size(), l.reshape(v.constant(shard*f.n))
	own := func(sums handle, width int) tensor {
		return l.fromUnits(l.window(l.reshape(v.argument("i64", f.Batch.Size()*width, sums), f.Batch.Size(), width), first, f.n))
	}
	y, back, err := l.layers(f.network.Head, l.featureMaps(v.argument("f32", f.n*size, maps), f.n))
	if err != nil {
		return nil, err
	}
	results := append([]tensor{l.flat(l.channelsFirst(back(l.reshape(own(dEmbeddings.placeholder(), f.Batch.Dim), y.dims...))))}, l.headGradient()...)
	for i, r := range results {
		results[i] = l.do("add", r, v.argument("f32", r.size(), mixed[i]))
	}
	if f.crossesShards() {
		results[0] = l.do("add", results[0], l.flat(own(dPartners.placeholder(), size)))
	}
	p := v.program(results...)
	return func(ofEmbeddings, ofPartners handle) ([]handle, error) {
		dEmbeddings.real, dPartners.real = ofEmbeddings, ofPartners
		out, err := v.startWith(p, &dEmbeddings, &dPartners)
		if err != nil {
			return nil, err
		}
		if len(out) > 1 {
			err = c.sum(f.blocks.Head, out[1], true)
		}
		return out[:1], err
	}, nil
}

// poolMixes pools lambda[i, j] a[i] + (1 - lambda[i, j]) b[j] for all i and j, as package mixpool does, with the backward pass. The
// mixes exist only within reductions, which XLA fuses with what they reduce.
func (l *lowering) poolMixes(p *mixpool.Pooling, a, b, lambda tensor) (tensor, func(dy tensor) (da, db tensor)) {
	n, m, channels := a.dims[0], b.dims[0], p.Channels()
	linear, withMax := p.Parts()
	pairs, sides := tensor{dims: []int{n, m, channels}}, [2]tensor{a, b}
	weights := [2]tensor{lambda, l.do("subtract", l.number(lambda, 1), lambda)}
	// mix has the dimensions of like, those of the pairs first.
	mix := func(like tensor, x [2]tensor, rest ...int) tensor {
		for i := range x {
			x[i] = l.do("multiply", l.spread(weights[i], like, 0, 1), l.spread(x[i], like, append([]int{i}, rest...)...))
		}
		return l.do("add", x[0], x[1])
	}
	var pooled, flat [2]tensor
	var toMaps [2]back
	for i, x := range sides {
		pooled[i], toMaps[i] = l.poolTokens(&linear, x)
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
			if d[i] = toMaps[i](l.sum(weighted, 1-i)); withMax {
				there := l.compare("EQ", l.spread(position, all, 0, 1, 3), l.numbering(all, 2))
				weighted = l.spread(weighted, all, 0, 1, 3)
				d[i] = l.do("add", d[i], l.reshape(l.sum(l.do("select", there, weighted, l.number(weighted, 0)), 1-i), x.dims...))
			}
		}
		return d[0], d[1]
	}
}

// argmax returns the maximum of floats over a dimension, and its first position. It takes one reduction, of integers that are ordered as the
// floats are, with the position in their last bits.
func (b *builder) argmax(x tensor, over int) (largest, position tensor) {
	const bits, last = 24, 1<<24 - 1
	integer := func(like tensor, v int64) tensor { return b.fill(like, fmt.Sprint(v)) }
	ordered := func(x tensor) tensor { // its own inverse
		return b.do("xor", x, b.do("and", b.do("shift_right_arithmetic", x, integer(x, 31)), integer(x, math.MaxInt32)))
	}
	keys := b.as("i64", ordered(b.op("bitcast_convert", "", "i32", x.dims, x)))
	keys = b.do("or", b.do("shift_left", keys, integer(keys, bits)), b.do("subtract", integer(keys, last), b.as("i64", b.numbering(x, over))))
	keys = b.reduce("maximum", keys, b.fill(tensor{kind: "i64"}, fmt.Sprint(int64(math.MinInt64))), over)
	largest = ordered(b.as("i32", b.do("shift_right_arithmetic", keys, integer(keys, bits))))
	return b.op("bitcast_convert", "", "f32", largest.dims, largest), b.as("i32", b.do("subtract", integer(keys, last), b.do("and", keys, integer(keys, last))))
}

// gatherShards is the program that joins the shards of all devices, which have been dealt in turns.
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
