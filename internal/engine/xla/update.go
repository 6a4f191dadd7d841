package xla

import (
	"errors"
	"fmt"
	"slices"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/gradscale"
	"github.com/metrixml/metrix/internal/engine/host"
	"github.com/metrixml/metrix/optim"
)

// Update implements engine.Replica. The host updates the weights if there is no program for that (host.Moves). Otherwise the gradients
// come from the device's own sums, or from r.given, the packed floats that the host has reduced and sent (delivery.go).
func (r *replica) Update(lr float64, headOnly bool) (err error) {
	b, t := r.blocks, r.training
	if !host.Moves(t) {
		return host.Update(b, t, lr, headOnly)
	}
	defer nameStage(&err, "update")
	active := host.Active(b, headOnly)
	// take uploads the weights if the host has changed them. checkOnDevice checks the range of sums that have not left the device.
	if err := errors.Join(r.take(), r.indexGroups(), r.checkOnDevice()); err != nil {
		return err
	}
	if len(trainedIn(t, active)) == 0 { // a head without weights
		r.free(r.buffers)
		return r.takeStatistics(headOnly)
	}
	// Joined devices have got their gradients from Spread.
	if !r.alone && !r.joined {
		if err := r.deliverRest(active); err != nil {
			return err
		}
	}
	// fetchTail uploads the last gradients, and unscaleGiven undoes the scaling of train.wire byte.
	if err := r.fetchTail(active); err != nil {
		return err
	}
	if err := r.unscaleGiven(active); err != nil {
		return err
	}
	clip, err := r.clipFactor(active)
	if err != nil {
		return err
	}
	// Package gradscale keeps a moving average of the clipping factor. NextMoves gives the hyperparameters of this update for each
	// active group.
	gradscale.Clipped(b, clip)
	first, moves, err := host.NextMoves(b, t, lr, active)
	if err != nil {
		return err
	}
	u := &update{invocation: newInvocation(r.client), replica: r, first: first, moves: moves, clip: clip}
	p := u.prepare(active)
	// prepare has filled the table of hyperparameters, which only now can be uploaded as the first argument.
	r.free(r.rates)
	r.rates, err = upload(r.client, u.table)
	u.arguments[0], u.err = r.rates, errors.Join(u.err, err)
	results, err := u.start(p)
	if err != nil {
		return r.lose(err)
	}
	// The old buffers are replaced by the results, and the running statistics by takeStatistics.
	r.free(append(r.moments, r.weights, r.buffers, r.averages)...)
	r.forgetDelivery()
	if r.averages != nil {
		r.averages, results = results[len(results)-1], results[:len(results)-1]
	}
	r.weights, r.moments, r.ahead = results[0], results[1:], true
	r.proxiesFetched = false
	r.releaseSums() // an evaluation may follow
	return r.takeStatistics(headOnly)
}

// takeStatistics updates the running statistics on the host, and uploads them. The device's earlier statistics must have been freed.
func (r *replica) takeStatistics(headOnly bool) (err error) {
	host.TakeTrained(r.blocks, headOnly)
	r.buffers, err = upload(r.client, r.blocks.Buffers)
	return err
}

// lose records the failure of a program to which the weights or moments were donated. Otherwise the host's older weights would be taken
// for the newest.
func (r *replica) lose(cause error) error {
	r.lost = fmt.Errorf("a failed update has destroyed the weights on the device; resume the run from its checkpoint: %w", cause)
	return cause
}

// update is one step of the optimizer. It updates the weights as package optim does, to the last bit. Its program is written once, so
// each argument is declared through need, whose function later steps call again (updatescript.go).
type update struct {
	*invocation
	*replica
	first int          // index of the first group that is updated
	moves []optim.Move // the updates of the groups from first on
	clip  float32      // factor of the gradients, if they are clipped by norm
	group tensor       // the index of each weight's group

	// table has the hyperparameters of the groups, such as their learning rates, one kind after the other. It is the program's first
	// argument, and is uploaded once the program is written.
	table  []float32
	tables tensor
	kinds  int

	script   *updateScript // the script that is being recorded, if any
	recorded int           // number of arguments that requests have given
}

// update writes the program. It returns the weights, the moments, and the EMA if there is one. Each overwrites its old value in place.
func (u *update) update(active engine.Part) []tensor {
	const mostKinds = 4 // Adam needs four hyperparameters for each group
	all := len(u.blocks.Weights)
	u.tables = u.need(func(u *update) tensor {
		u.table = make([]float32, mostKinds*len(u.training.Groups))
		return u.argument("f32", len(u.table), nil)
	})
	// The zero is for times, which keeps products from being fused with additions; see invocation.rounded.
	u.need(func(u *update) tensor {
		u.sendZero()
		return u.zero
	})
	trained := u.trained.size()
	moved := engine.Part{Lo: trained - trainedIn(u.training, active).size(), Hi: trained} // the active part of the packed vectors
	index := u.need(func(u *update) tensor { return u.groups.argument(u.invocation) })
	u.group = u.groups.numbers(u.builder, index, moved)
	weights := u.need(func(u *update) tensor { return u.argument("f32", all, u.weights) })
	blocks := []tensor{u.pack(u.trained, weights)}
	if trained < all { // XLA would copy all weights if it still read some after it has overwritten others
		blocks[0] = u.do("optimization_barrier", blocks[0])
	}
	u.donate(weights, 0)
	for i := range u.moments {
		blocks = append(blocks, u.need(func(u *update) tensor { return u.argument("f32", trained, u.moments[i]) }))
		u.donate(blocks[i+1], i+1)
	}
	moving := make([]tensor, len(blocks))
	for i, block := range blocks {
		moving[i] = u.part(block, moved)
	}
	rule := u.adam
	if u.training.Optimizer.Name == "sgd" {
		rule = u.sgd
	}
	gradients := u.gradients(active)
	if u.training.ClipNorm > 0 {
		clip := u.need(func(u *update) tensor { return send(u.invocation, []float32{u.clip}) })
		gradients = u.times(gradients, u.spread(u.reshape(clip), gradients))
	}
	for i, next := range rule(gradients, moving[0], moving[1:]) {
		blocks[i] = u.overwrite(blocks[i], moved.Lo, next)
	}
	if u.averages != nil {
		a := u.need(func(u *update) tensor { return u.argument("f32", trained, u.averages) })
		u.donate(a, len(blocks))
		rate := u.need(func(u *update) tensor { return send(u.invocation, []float32{u.blocks.AverageRate}) }) // an argument, since the rate changes during the EMA's warm-up
		rate = u.spread(u.reshape(rate), a)
		blocks = append(blocks, u.do("add", a, u.times(rate, u.do("subtract", blocks[0], a))))
	}
	blocks[0] = u.unpack(u.trained, weights, blocks[0])
	return blocks
}

// gradients returns the packed gradients of a part of the weights, summed over all workers.
func (u *update) gradients(active engine.Part) tensor {
	b := u.blocks
	if u.given != nil {
		n := trainedIn(u.training, active).size()
		return u.need(func(u *update) tensor { return u.argument("f32", n, u.given) })
	}
	var parts []tensor
	at := active.Lo
	zeros := func(until int) { // zeros for the layers that no backward pass has reached
		if n := trainedIn(u.training, engine.Part{Lo: at, Hi: until}).size(); n > 0 {
			parts = append(parts, u.number(tensor{kind: "f32", dims: []int{n}}, 0))
		}
	}
	for i, x := range slices.Backward(u.sums) { // in the order of the weights
		if x.part.Lo < at || x.whole == nil && x.shard == nil {
			continue
		}
		zeros(x.part.Lo)
		at = x.part.Hi
		parts = append(parts, u.clipValue(u.fromUnits(u.units(i)), u.training.ClipValue))
	}
	zeros(b.Head.Hi)
	// If the host has computed the loss, the proxies' gradients come from there.
	if u.onDevice() < b.Proxies.Hi && len(trainedIn(u.training, b.Proxies)) > 0 {
		parts = append(parts, u.need(func(u *update) tensor { return send(u.invocation, b.Proxies.Of(u.blocks.Sums)) }))
	}
	return u.join(0, parts...)
}

// units returns sum i as integers. The floats of a single shard are converted too, so that they round as they would with several workers.
func (u *update) units(i int) tensor {
	x := u.sums[i]
	if x.whole != nil {
		return u.need(func(u *update) tensor { return u.argument("i64", x.size(), u.sums[i].whole) })
	}
	floats := u.need(func(u *update) tensor { return u.argument("f32", x.part.Len(), u.sums[i].shard) })
	return u.toUnits(u.roundAndPack(x.summand(true, u.rounds(x.part)), floats))
}

// sgd and adam are the rules of package optim, whose order of operations they keep.
func (u *update) sgd(grads, p tensor, state []tensor) []tensor {
	rate := u.byGroup(func(m optim.Move) float32 { return float32(m.Rate) })
	decay := u.byGroup(func(m optim.Move) float32 { return float32(m.Decay) })
	b := u.do("add", u.times(u.single(p, u.training.Optimizer.Momentum), state[0]), u.do("add", grads, u.times(decay, p)))
	return []tensor{u.do("subtract", p, u.times(rate, b)), b}
}

func (u *update) adam(grads, p tensor, state []tensor) []tensor {
	config := u.training.Optimizer
	constants := func(m optim.Move) optim.AdamConstants {
		return optim.AdamConstantsOf(config, m, config.Name == "adamw")
	}
	shrink := u.byGroup(func(m optim.Move) float32 { return constants(m).Shrink })
	decay := u.byGroup(func(m optim.Move) float32 { return constants(m).Decay })
	rate := u.byGroup(func(m optim.Move) float32 { return constants(m).Rate })
	correction := u.byGroup(func(m optim.Move) float32 { return constants(m).Correction })
	k := constants(optim.Move{})
	constant := func(v float32) tensor { return u.single(p, float64(v)) }

	g := u.do("add", grads, u.times(decay, p))
	p = u.times(p, shrink)
	m := u.do("add", u.times(constant(k.Keep1), state[0]), u.times(constant(k.New1), g))
	v := u.do("add", u.times(constant(k.Keep2), state[1]), u.times(u.times(constant(k.New2), g), g))
	below := u.do("add", u.precisely("divide", u.precisely("sqrt", v), correction), constant(k.Eps))
	return []tensor{u.do("subtract", p, u.precisely("divide", u.times(rate, m), below)), m, v}
}

// single returns a constant with the type of like, whose elements are v rounded to single precision.
func (u *update) single(like tensor, v float64) tensor { return u.number(like, float64(float32(v))) }

// byGroup gives each weight a hyperparameter of its group, which number computes from the group's Move.
func (u *update) byGroup(number func(optim.Move) float32) tensor {
	own := engine.Part{Lo: u.kinds * len(u.training.Groups), Hi: (u.kinds + 1) * len(u.training.Groups)}
	u.kinds++
	u.need(func(u *update) tensor {
		u.fillTable(own.Lo, number)
		return tensor{}
	})
	return u.lookup(u.part(u.tables, own), u.group)
}

// fillTable writes a hyperparameter of each updated group to the table, in the section that begins at the index at.
func (u *update) fillTable(at int, number func(optim.Move) float32) {
	for i, g := range u.training.Groups[:u.first+len(u.moves)] {
		if g.LRScale == 0 { // groupIndex does not count it
			continue
		}
		if i >= u.first {
			u.table[at] = number(u.moves[i-u.first])
		}
		at++
	}
}

// precisely computes in double precision and then rounds, which gives the correctly rounded result in single precision. GPUs have
// only approximations of divisions and roots in single precision.
func (u *update) precisely(operation string, x ...tensor) tensor {
	wide := make([]tensor, len(x))
	for i := range x {
		wide[i] = u.as("f64", x[i])
	}
	return u.rounded(u.as("f32", u.rounded(u.do(operation, wide...))))
}
