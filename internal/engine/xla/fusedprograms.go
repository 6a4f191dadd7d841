package xla

import (
	"errors"
	"fmt"
	"math"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/mixpool"
	"github.com/metrixml/metrix/model"
)

// This file writes the programs of a fused step with feature mixup, whose stages fusedhead.go lists. A shard has n rows, the batch has N,
// and a feature map has F values. Programs take and return flat vectors, in which feature maps are channels-first.
//
// A fusion f (fusion.go) is the step, and a comparison c is one device's copy of the batch. Each shard has three programs, which run in
// this order: embed, mixAndCompare and backwardHead. Each of these methods first declares the arguments, through a shardLoss s, and
// then passes runHeadProgram a function that writes the operations, through a lowering l.
//
// A loss may be a mean over its non-zero summands. mixAndCompare then runs twice: first only to count them (c.needsCounts), and then with
// the counts of all shards. summandKinds is the number of such counts.
//
// A mix has a first row, which is of the shard, and a partner. Mixes cross shards if the partners are the whole batch, and not the shard
// alone. If the rows of a class are not adjacent, comparison.order sorts them by class. A shard then mixes the rows at its positions in
// that order, which may belong to any shard.
//
// These operations of the builder (mlir.go) recur:
//
//	broadcast(x, like, at...)  gives x the shape of like; dimension i of x becomes dimension at[i]
//	constant(like, v)          has the type and the shape of like, and the value v everywhere
//	dynamicSlice(x, first, n)  takes n rows of x, from a row on that is known only when the program runs
//	iota(like, d)              has each element's index along dimension d
//	reshape(x)                 without dimensions, makes a scalar of a vector with one element

// newHeadProgram begins a program for a shard, with the weights and running statistics as its first arguments. shard is the index in
// the batch, and not among the worker's shards. Both results write into that program: the lowering writes the layers of the head, and
// the shardLoss writes the loss and collects the arguments.
func (f *fusion) newHeadProgram(c *comparison, shard int) (*lowering, *shardLoss) {
	l := newLowering(f.network, f.precision, stageKey{stage: model.Head, mode: engine.Frozen, rows: f.shardRows}, len(f.blocks.Weights))
	v := &invocation{builder: &l.builder, device: c.client, arguments: []handle{c.weights, c.buffers}}
	// The anchors of the batch are divided evenly among the shards.
	lo, hi := c.anchorCount*shard/c.shards, c.anchorCount*(shard+1)/c.shards
	return l, &shardLoss{invocation: v, comparison: c, firstAnchor: lo, anchorCount: hi - lo, shard: shard}
}

// featureMaps reshapes a flat vector to n feature maps, [n][height][width][channels].
func (l *lowering) featureMaps(x tensor, n int) tensor {
	in := l.network.Features
	return l.channelsLast(l.reshape(x, n, in.C, in.H, in.W))
}

// headGradient returns the gradient of the head's parameters from the backward pass that was written last. The list has one flat
// vector, with zeros for frozen parameters, or is nil if the head has no parameters.
func (l *lowering) headGradient() []tensor {
	if lo, hi := l.network.StageRange(model.Head); lo == hi {
		return nil
	}
	l.zeroFrozen(l.network.Params, l.gradients, func(p model.Param) bool { return p.Stage == model.Head })
	block, _ := l.concatViews(l.network.Params, l.gradients)
	return []tensor{block}
}

// headOutline is what the programs of a fused head add to an outline, the key under which a program is written only once (script.go).
type headOutline struct {
	name                                 string // which of the three programs it is
	classRows                            int
	crossesShards, bfloat16, takesCounts bool
}

// withoutCounts is runHeadProgram's takesCounts for a program that has no loss.
const withoutCounts = false

// runHeadProgram launches one of the programs of a shard. write is called only the first time, and may set the error of s. takesCounts says
// that the program takes the counts of non-zero summands as an argument.
func (f *fusion) runHeadProgram(s *shardLoss, name string, takesCounts bool, write func() []tensor) ([]handle, error) {
	return s.runScript(headOutline{name, f.ClassRows, f.crossesShards(), f.BFloat16, takesCounts}, write)
}

// embed launches the head on the feature maps of a shard. Its only result is the embeddings.
func (f *fusion) embed(c *comparison, shard int, maps handle) ([]handle, error) {
	l, s := f.newHeadProgram(c, shard)
	x := s.argument("f32", f.shardRows*f.network.Features.Size(), maps)
	return f.runHeadProgram(s, "embed", withoutCounts, func() []tensor {
		y, _, err := l.layers(f.network.Head, l.featureMaps(x, f.shardRows))
		if err != nil {
			s.err = err
			return nil
		}
		return []tensor{l.flatFloats(y)}
	})
}

// mixupArguments are the first arguments of the program of mixAndCompare.
type mixupArguments struct {
	maps     tensor // [n, F]: the shard's feature maps
	first    tensor // the index of the shard's first row in the batch
	partners tensor // [N, F]: the feature maps of the batch, if mixes cross shards
	counts   tensor // [N, summandKinds]: all shards' counts of non-zero summands, if they have been counted
}

// mixAndCompare starts mixup and loss of a shard, and their backward pass. The buffers are described in mixupArguments, and counts may
// be nil. It adds the gradients with respect to the whole batch to the sums of c. It returns the loss, the gradient with respect to
// the shard's feature maps from its own mixes, and the gradient of the head's parameters if there are any. With c.needsCounts, it only
// returns summandKinds values for each row of the shard: the counts in the first row, and zeros in the others.
func (f *fusion) mixAndCompare(c *comparison, shard int, maps, partners, counts handle) ([]handle, error) {
	l, s := f.newHeadProgram(c, shard)
	mapFloats, batchRows := f.network.Features.Size(), f.Batch.Size()
	in := mixupArguments{maps: s.argument("f32", f.shardRows*mapFloats, maps), first: s.scalarArgument(shard * f.shardRows)}
	if f.crossesShards() {
		in.partners = s.argument("f32", batchRows*mapFloats, partners)
	}
	if counts != nil {
		in.counts = s.argument("f32", batchRows*summandKinds, counts)
	}
	out, err := f.runHeadProgram(s, "mixup", counts != nil, func() []tensor { return f.writeMixup(l, s, in) })
	if err != nil || c.needsCounts {
		return out, err
	}
	return f.addToSums(c, out)
}

// writeMixup writes the program of mixAndCompare. shardLoss.write writes the loss, and calls back for the mixes.
func (f *fusion) writeMixup(l *lowering, s *shardLoss, in mixupArguments) []tensor {
	w := &mixupWriter{step: f, l: l, s: s, headPrecision: l.precision}
	w.readMaps(in)
	if in.counts.exists() {
		// The sum over the rows is that over the shards.
		s.totalCounts = l.sum(l.convert("f64", l.reshape(in.counts, f.Batch.Size(), summandKinds)), 0)
	}
	s.writeMixes = w.compareMixes
	l.precision = highestPrecision
	results := s.write()
	switch {
	case s.err != nil:
		return nil
	case s.comparison.needsCounts:
		// The counts are padded to summandKinds values for each row, so that they can be gathered as rows are.
		counts := l.convert("f32", results[0])
		before, after, between := []int{0}, []int{(f.shardRows - 1) * summandKinds}, []int{0}
		return []tensor{l.pad(counts, l.constant(tensor{dtype: "f32"}, 0), before, after, between)}
	}
	return w.appendGradients(results)
}

// mixupWriter writes the mixes of a shard. Each of its n first rows is mixed with each of m partners, which are the rows of the shard or
// of the whole batch. The head keeps the run's precision, and the loss has the highest.
type mixupWriter struct {
	step          *fusion // the fused step
	l             *lowering
	s             *shardLoss
	headPrecision string // l.precision for the layers of the head

	firstIndex         tensor       // the index of the shard's first row
	ordered            orderedShard // set if the loss takes the rows class by class (fusedorder.go)
	firsts, partners   tensor       // feature maps, [n] and [m][height][width][channels]
	dFirsts, dPartners tensor       // their gradients, which compareMixes sets
}

// readMaps sets the feature maps of the first rows and of the partners.
func (w *mixupWriter) readMaps(in mixupArguments) {
	f, l := w.step, w.l
	w.firsts = l.featureMaps(in.maps, f.shardRows)
	w.firstIndex = l.reshape(in.first)
	w.partners = w.firsts
	if f.crossesShards() {
		w.partners = l.featureMaps(in.partners, f.Batch.Size())
	}
	// In the order of the classes, the first rows may come from any shard of the batch. So they are taken from the partners.
	if w.s.comparison.order != nil {
		w.ordered = w.s.orderedShard(w.firstIndex, f.shardRows)
		batch := l.reshape(in.partners, w.partners.dims[0], f.network.Features.Size())
		w.firsts = l.featureMaps(l.indexSelect(batch, w.ordered.rows), f.shardRows)
	}
	if f.BFloat16 {
		w.firsts = l.toBFloat16(w.firsts)
		w.partners = l.toBFloat16(w.partners)
	}
}

// lambdas returns the lambda of each mix, [n][m]. It is one number for the step, unless it is drawn for each pair (Mix.PerPair) or for
// each row (Mix.Draws). pairs only gives the shape.
func (w *mixupWriter) lambdas(pairs tensor) tensor {
	f, l, s := w.step, w.l, w.s
	ofStep := l.broadcast(s.stepNumber(lambdaIndex), pairs)
	switch m := pairs.dims[1]; {
	case f.Mix.PerPair != nil:
		// The host draws these lambdas, and shardArgument uploads them for each launch.
		return l.reshape(shardArgument(s, func(s *shardLoss) []float32 { return s.lambdasOfShard(m) }), f.shardRows, m)
	case f.Mix.Draws != nil:
		byRow, _ := s.draws(w.firstIndex, f.shardRows)
		return l.broadcast(byRow, pairs, 0)
	}
	return ofStep
}

// compareMixes embeds all n x m mixes, writes their loss, and writes the backward pass to the feature maps. labels are those of the batch.
func (w *mixupWriter) compareMixes(labels tensor) {
	f, l, s := w.step, w.l, w.s
	pairs := tensor{dims: []int{f.shardRows, w.partners.dims[0]}} // only a shape, [n][m], to which values are broadcast
	firstLabels := l.dynamicSlice(labels, w.firstIndex, f.shardRows)
	lambda := w.lambdas(pairs)
	partnerLabels := labels
	if !f.crossesShards() {
		partnerLabels = firstLabels
	}
	if s.comparison.order != nil { // the partners keep the order of the batch
		partnerLabels = l.indexSelect(partnerLabels, w.ordered.positions)
	}

	// The mixes are pooled, and then go through the rest of the head. l.precision applies to the operations that are written next.
	l.precision = w.headPrecision
	pooling := mixpool.Of(f.network) // the pooling with which the head begins; Rest has the layers after it
	pooled, poolingBackward := l.poolMixes(pooling, w.firsts, w.partners, lambda)
	embeddings, headBackward, err := l.layers(pooling.Rest.Head, pooled)
	if err != nil {
		s.err = err
		return
	}

	l.precision = highestPrecision
	const ofFirstRow, ofPartner = 0, 1 // the dimensions of pairs
	// perMix repeats a value of each first row, or of each partner, for all its mixes, as one vector of n x m.
	perMix := func(x tensor, dimension int) tensor { return l.reshape(l.broadcast(x, pairs, dimension), pairs.size()) }
	firstIndices := l.do("add", l.iota(firstLabels, 0), l.broadcast(w.firstIndex, firstLabels))
	mixes := mixedRows{
		rows:        l.reshape(embeddings, pairs.size(), f.Batch.Dim),
		firstClass:  perMix(firstLabels, ofFirstRow),
		secondClass: perMix(partnerLabels, ofPartner),
		firstIndex:  perMix(firstIndices, ofFirstRow),
		lambda:      l.reshape(lambda, pairs.size()),
	}
	// The rows of a class are adjacent, so every ClassRows-th label begins another class.
	classes := l.slice(firstLabels, []int{0}, []int{f.shardRows}, []int{f.ClassRows})
	s.compareWithOwnClasses(mixes, classes)

	// compareWithOwnClasses has set s.dMixed, the gradient with respect to the embeddings of the mixes.
	l.precision = w.headPrecision
	w.dFirsts, w.dPartners = poolingBackward(headBackward(l.reshape(s.dMixed, embeddings.dims...)))
	l.precision = highestPrecision
}

// appendGradients appends three gradients to the results of the loss: that of the batch's feature maps if mixes cross shards, that of the
// shard's feature maps, and that of the head's parameters if there are any.
func (w *mixupWriter) appendGradients(results []tensor) []tensor {
	l, dShard := w.l, w.dFirsts
	switch {
	case w.s.comparison.order != nil: // the first rows belong to any shard, so their gradient joins that of the batch
		dBatch := l.do("add", w.dPartners, w.ordered.toBatch(w.dFirsts, w.dPartners))
		results = append(results, l.flatFloats(l.channelsFirst(dBatch)))
		dShard = l.constant(dShard, 0) // The shard's own result is then all zeros.
	case w.step.crossesShards():
		results = append(results, l.flatFloats(l.channelsFirst(w.dPartners)))
	default: // first rows and partners are the same feature maps
		dShard = l.do("add", w.dFirsts, w.dPartners)
	}
	results = append(results, l.flatFloats(l.channelsFirst(dShard)))
	return append(results, l.headGradient()...)
}

// addToSums adds the gradients among the results of mixAndCompare to the sums of c, and returns the other results.
func (f *fusion) addToSums(c *comparison, out []handle) (others []handle, err error) {
	// out has the loss, then a gradient for each sum, and then the other results. A sum keeps the newest shard's gradient as floats
	// (shardFloats), and accumulates it only when the next one arrives. So the last shard's stays floats, which the collective converts.
	for i, to := range c.sums {
		if to.shardFloats != nil {
			err = errors.Join(err, c.accumulate(to, c.roundsSum(i)))
		}
		to.shardFloats = out[1+i]
	}
	loss, rest := out[:1:1], out[1+len(c.sums):] // The limited capacity makes append copy, and leave out as it is.
	return append(loss, rest...), err
}

// lambdasOfShard draws the lambdas of the shard's rows with their m partners, which are the whole batch or the shard. They are [n][m].
func (s *shardLoss) lambdasOfShard(m int) (all []float32) {
	drawn := make([]float32, s.comparison.Batch.Size())
	n := len(drawn) / s.comparison.shards
	from := 0 // the index of the first partner in the batch
	if m < len(drawn) {
		from = s.shard * n
	}
	for i := range n {
		// PerPair fills drawn with one row's lambdas for all partners in the batch. order.Row maps a position to its row.
		s.comparison.Mix.PerPair(drawn, s.comparison.order.Row(s.shard*n+i))
		all = append(all, drawn[from:from+m]...)
	}
	return all
}

// backwardHead starts the backward pass through the head of a shard, after it has repeated the forward pass from maps. mixup has the
// gradients from the shard's own mixes. dEmbeddings and dPartners are the exact sums of the gradients with respect to the embeddings
// and the feature maps of the whole batch. It returns the whole gradient with respect to the shard's feature maps.
func (f *fusion) backwardHead(c *comparison, shard int, maps handle, mixup mixupResult, dEmbeddings, dPartners handle) (handle, error) {
	l, s := f.newHeadProgram(c, shard)
	mapFloats, batchRows := f.network.Features.Size(), f.Batch.Size()
	// The gradient has up to three sources: the shard's clean embeddings (byEmbeddings), its own mixes (byMixes), and the mixes that
	// take its rows as partners (byPartners). byMixes has the same entries as the results: the feature maps, and the head's parameters.
	offset := s.scalarArgument(shard * f.shardRows)
	x := s.argument("f32", f.shardRows*mapFloats, maps)
	byEmbeddings := s.argument("i64", batchRows*f.Batch.Dim, dEmbeddings)
	byMixes := []tensor{s.argument("f32", f.shardRows*mapFloats, mixup.dMaps)}
	if mixup.dHead != nil {
		byMixes = append(byMixes, s.argument("f32", f.blocks.Head.Len(), mixup.dHead))
	}
	var byPartners tensor
	if f.crossesShards() {
		byPartners = s.argument("i64", batchRows*mapFloats, dPartners)
	}
	out, err := f.runHeadProgram(s, "backward", withoutCounts, func() []tensor {
		first := l.reshape(offset)
		// ofShard takes the shard's rows from an exact sum over the whole batch, as floats.
		ofShard := func(sums tensor) tensor {
			return l.fromUnits(l.dynamicSlice(l.reshape(sums, batchRows, sums.size()/batchRows), first, f.shardRows))
		}
		y, back, err := l.layers(f.network.Head, l.featureMaps(x, f.shardRows))
		if err != nil {
			s.err = err
			return nil
		}
		dMaps := back(l.reshape(ofShard(byEmbeddings), y.dims...))
		results := append([]tensor{l.flatFloats(l.channelsFirst(dMaps))}, l.headGradient()...)
		for i, r := range results {
			results[i] = l.do("add", r, byMixes[i])
		}
		if f.crossesShards() {
			results[0] = l.do("add", results[0], l.flatFloats(ofShard(byPartners)))
		}
		return results
	})
	if err != nil {
		return nil, err
	}
	// The second result is the gradient of the head's parameters. It completes the shard, and is added to the step's sums.
	if len(out) > 1 {
		const endsShard = true
		err = c.addGradients(f.blocks.Head, out[1], endsShard)
	}
	return out[0], err
}

// poolMixes pools lambda[i, j] a[i] + (1 - lambda[i, j]) b[j] for all i and j, as package mixpool does, and returns the backward pass
// too. The pooling is a linear part (the mean, the class token or both), plus perhaps the maximum. The mixes exist only within
// reductions, which XLA fuses with what they reduce. a has n feature maps, b has m, and the result is [n x m][1][1][channels]. Each
// array of two elements has what belongs to a, and then what belongs to b.
func (l *lowering) poolMixes(p *mixpool.Pooling, a, b, lambda tensor) (tensor, func(dy tensor) (da, db tensor)) {
	n, m, channels := a.dims[0], b.dims[0], p.Channels()
	linear, withMax := p.Parts() // The linear part commutes with mixing, so it pools each side only once.
	pairs, sides := tensor{dims: []int{n, m, channels}}, [2]tensor{a, b}
	weights := [2]tensor{lambda, l.do("subtract", l.constant(lambda, 1), lambda)}
	// mix returns the mixes of x, with the dimensions of like. The two dimensions of the pairs come first, and rest says which
	// dimensions of like the further ones of x become.
	mix := func(like tensor, x [2]tensor, rest ...int) tensor {
		for i := range x {
			x[i] = l.do("multiply", l.broadcast(weights[i], like, 0, 1), l.broadcast(x[i], like, append([]int{i}, rest...)...))
		}
		return l.do("add", x[0], x[1])
	}
	var pooled, flat [2]tensor
	var linearBackward [2]backwardFunc
	for i, x := range sides {
		pooled[i], linearBackward[i] = l.linearPart(linear, x)
		pooled[i] = l.reshape(pooled[i], x.dims[0], channels)
		flat[i] = l.reshape(x, x.dims[0], x.dims[1]*x.dims[2], x.dims[3]) // [rows][pixels][channels]
	}
	y := mix(pairs, pooled, 2)
	perPixel := tensor{dims: []int{n, m, flat[0].dims[1], channels}} // [n][m][pixels][channels]
	var position tensor                                              // [n][m][channels]: the pixel with the maximum
	if withMax {
		var largest tensor
		largest, position = l.argmax(mix(perPixel, flat, 2, 3), 2)
		y = l.do("add", y, largest)
	}
	return l.reshape(y, n*m, 1, 1, channels), func(dy tensor) (da, db tensor) {
		var d [2]tensor
		for i, x := range sides {
			// A feature map gets dy times its weight in a mix, summed over all its mixes, which lie along the other side's dimension.
			weighted := l.do("multiply", l.broadcast(weights[i], pairs, 0, 1), l.reshape(dy, pairs.dims...))
			otherSide := 1 - i
			d[i] = linearBackward[i](l.sum(weighted, otherSide))
			if withMax {
				// The gradient of a maximum goes only to the pixel that had it.
				isMax := l.compare("EQ", l.broadcast(position, perPixel, 0, 1, 3), l.iota(perPixel, 2))
				weighted = l.broadcast(weighted, perPixel, 0, 1, 3)
				d[i] = l.do("add", d[i], l.reshape(l.sum(l.do("select", isMax, weighted, l.constant(weighted, 0)), otherSide), x.dims...))
			}
		}
		return d[0], d[1]
	}
}

// linearPart writes the linear part of a pooling of mixes; see package mixpool. It is zero for max pooling alone.
func (l *lowering) linearPart(linear model.PoolTokens, x tensor) (tensor, backwardFunc) {
	if linear.Class || linear.Mean {
		return l.poolTokens(&linear, x)
	}
	zeros := l.constant(tensor{dtype: x.dtype, dims: []int{x.dims[0], 1, 1, x.dims[3]}}, 0)
	return zeros, func(tensor) tensor { return l.constant(x, 0) }
}

// argmax returns the maximum of floats over a dimension, and its first position. It needs only one reduction, over integer keys that are
// ordered as the floats are, and that have the position in their lowest bits.
func (b *builder) argmax(x tensor, over int) (largest, position tensor) {
	// The position is stored as lastPosition minus its index, so that the first of equal values has the largest key.
	const positionBits, lastPosition = 24, 1<<24 - 1
	integer := func(like tensor, v int64) tensor { return b.literal(like, fmt.Sprint(v)) }
	// orderBits turns the bits of a float into an integer of the same order: it flips all but the sign bit of a negative number. This
	// mapping is its own inverse.
	orderBits := func(x tensor) tensor {
		return b.do("xor", x, b.do("and", b.do("shift_right_arithmetic", x, integer(x, 31)), integer(x, math.MaxInt32)))
	}
	// A key is orderBits(x) << positionBits | (lastPosition - index).
	keys := b.convert("i64", orderBits(b.op("bitcast_convert", "", "i32", x.dims, x)))
	keys = b.do("or", b.do("shift_left", keys, integer(keys, positionBits)),
		b.do("subtract", integer(keys, lastPosition), b.convert("i64", b.iota(x, over))))
	keys = b.reduce("maximum", keys, b.literal(tensor{dtype: "i64"}, fmt.Sprint(int64(math.MinInt64))), over)
	// The largest key is split into its float and its position again.
	floatBits := orderBits(b.convert("i32", b.do("shift_right_arithmetic", keys, integer(keys, positionBits))))
	largest = b.op("bitcast_convert", "", "f32", floatBits.dims, floatBits)
	position = b.convert("i32", b.do("subtract", integer(keys, lastPosition), b.do("and", keys, integer(keys, lastPosition))))
	return largest, position
}

// gatherShardsProgram returns the program that joins the shards of all devices in the order of the batch. The shards were dealt to the
// devices round-robin, and each device has perDevice of them. A shard has size floats.
func gatherShardsProgram(size, perDevice, devices int) program {
	b := &builder{function: &function{}}
	shards := make([]tensor, perDevice)
	for i := range shards {
		shards[i] = b.input("f32", size)
	}
	x := b.concat(0, shards...)
	if devices > 1 {
		// The gathered shards are in the order [device][round], and the batch has them as [round][device].
		x = b.transpose(b.reshape(b.allGather(x, devices), devices, perDevice, size), 1, 0, 2)
	}
	return b.program(b.reshape(x, x.size()))
}
