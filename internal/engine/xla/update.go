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

// A replica is the network on one device. Its fields weights, moments, averages (the EMA) and buffers (the running statistics) are
// handles of device memory, and r.blocks has the host's copies. An engine.Part is a range of weights. trainedIn returns the pieces of
// such a range that are not frozen, which a packed vector holds one after the other.

// Update implements engine.Replica. host.Moves reports whether the device can apply the run's optimizer; if not, the host does.
// The device takes the gradients from its own sums, or from reducedGradients, the packed floats that the host has reduced and sent
// (delivery.go).
func (r *replica) Update(lr float64, headOnly bool) (err error) {
	blocks, training := r.blocks, r.training
	if !host.Moves(training) {
		return host.Update(blocks, training, lr, headOnly)
	}
	defer nameStage(&err, "update")
	active := host.Active(blocks, headOnly)
	// The device needs the host's weights if they are newer, and the index of each weight's group. checkOnDevice checks the range of
	// sums that have never left the device.
	if err := errors.Join(r.uploadWeights(), r.indexGroups(), r.checkOnDevice()); err != nil {
		return err
	}
	if len(trainedIn(training, active)) == 0 { // No active weight is trained, as in a head without weights. Only the statistics change.
		r.free(r.buffers)
		return r.updateStatistics(headOnly)
	}
	if err := r.completeGradients(active); err != nil {
		return err
	}
	clip, err := r.clipFactor(active) // With clipping by norm, this also leaves the gradients in reducedGradients.
	if err != nil {
		return err
	}
	gradscale.Clipped(blocks, clip) // This keeps a moving average of the factor in blocks.
	// NextMoves counts the update. moves has its hyperparameters for each active group, beginning with the group first.
	first, moves, err := host.NextMoves(blocks, training, lr, active)
	if err != nil {
		return err
	}
	u := &update{invocation: newInvocation(r.client), replica: r, firstGroup: first, moves: moves, clip: clip}
	results, err := u.launchUpdate(active)
	if err != nil {
		return r.markLost(err)
	}
	r.replaceState(results)
	r.releaseSums() // This frees device memory for an evaluation that may follow.
	return r.updateStatistics(headOnly)
}

// completeGradients uploads the reduced gradients that the device still lacks, and undoes the scaling with which
// train.wire byte fits gradients into a byte. deliverRest sends all but a tail, which fetchTail then uploads.
func (r *replica) completeGradients(active engine.Part) error {
	// The host has nothing to deliver if the sums have never left the device. Joined devices, which sum among themselves, have
	// got their gradients from Spread.
	if !r.staysOnDevice && !r.joined {
		if err := r.deliverRest(active); err != nil {
			return err
		}
	}
	if err := r.fetchTail(active); err != nil {
		return err
	}
	return r.unscaleReduced(active)
}

// launchUpdate launches the program of the update, and returns its results.
func (u *update) launchUpdate(active engine.Part) ([]handle, error) {
	// prepare collects the arguments. It calls writeProgram only if no earlier step has written a program of this kind.
	p := u.prepare(active)
	// prepare has filled the table of hyperparameters, which only now can be uploaded as the first argument.
	u.free(u.hyperparameters) // the table of the previous update
	var err error
	u.hyperparameters, err = upload(u.client, u.table)
	u.arguments[0] = u.hyperparameters
	u.err = errors.Join(u.err, err) // start returns this error.
	return u.start(p)
}

// replaceState makes the results of an update the weights, the moments and the EMA. It also frees the running statistics, which
// updateStatistics uploads again. The results are in the order of writeProgram.
func (r *replica) replaceState(results []handle) {
	r.free(append(r.moments, r.weights, r.buffers, r.averages)...)
	r.forgetDelivery() // This frees the uploaded gradients.
	if r.averages != nil {
		r.averages, results = results[len(results)-1], results[:len(results)-1]
	}
	r.weights, r.moments = results[0], results[1:]
	r.deviceIsNewer, r.proxiesFetched = true, false // The host's copies, also of the proxies, are now out of date.
}

// updateStatistics updates the running statistics on the host, and uploads them. The device's earlier statistics must have been freed.
func (r *replica) updateStatistics(headOnly bool) (err error) {
	host.TakeTrained(r.blocks, headOnly) // This takes in the step's batch statistics.
	r.buffers, err = upload(r.client, r.blocks.Buffers)
	return err
}

// markLost records that a program has failed which may already have overwritten the weights or moments, and returns cause. Without
// that record, the host's older weights would be taken for the newest.
func (r *replica) markLost(cause error) error {
	r.lostErr = fmt.Errorf("a failed update has destroyed the weights on the device; resume the run from its checkpoint: %w", cause)
	return cause
}

// update is one step of the optimizer. It updates the weights as package optim does, to the last bit.
//
// The program is written only once, so each argument is declared by a request, a function given to recordArgument (updatescript.go).
// Later steps skip writeProgram and only repeat the requests, each with its own update. The parameter u of a request therefore hides
// the receiver on purpose: whatever changes between steps must be read from that parameter.
type update struct {
	*invocation                // writes the program, and collects its arguments; it has the methods for tensors, such as do, part and constant
	*replica                   // has the state: weights, moments, averages, sums, groups, blocks and training
	firstGroup    int          // index of the first group that is updated
	moves         []optim.Move // the updates of the groups from firstGroup on
	clip          float32      // factor of the gradients, if they are clipped by norm
	groupOfWeight tensor       // the index of each weight's group

	// table has the hyperparameters of the groups, such as their learning rates, one kind after the other. It is the program's first
	// argument, and is uploaded once the program is written. For SGD with two groups it is rate 0, rate 1, decay 0, decay 1, and zeros.
	table         []float32
	tableArgument tensor // the table as that argument
	kindCount     int    // number of kinds that the program has read so far

	script   *updateScript // collects the requests while the program is written; nil in later steps
	recorded int           // number of arguments that requests have given
}

// writeProgram writes the program. It returns the weights, the moments, and the EMA if there is one. Each overwrites its old value in place.
func (u *update) writeProgram(active engine.Part) []tensor {
	const mostKinds = 4 // Adam needs four hyperparameters for each group
	weightCount := len(u.blocks.Weights)
	u.tableArgument = u.recordArgument(func(u *update) tensor {
		u.table = make([]float32, mostKinds*len(u.training.Groups))
		return u.argument("f32", len(u.table), nil) // launchUpdate replaces the nil buffer, once the table is filled.
	})
	// The zero is for roundedProduct, which keeps products from being fused with additions; see invocation.preventFusion.
	u.recordArgument(func(u *update) tensor {
		u.sendZero()
		return u.zero
	})
	// The active weights are all weights, or the head and the proxies. So they always lie at the end of the packed vectors.
	trainedCount := u.trainedParts.size() // the length of a packed vector
	activePacked := engine.Part{Lo: trainedCount - trainedIn(u.training, active).size(), Hi: trainedCount}
	index := u.recordArgument(func(u *update) tensor { return u.groups.argument(u.invocation) })
	u.groupOfWeight = u.groups.groupOfEachWeight(u.builder, index, activePacked)
	weights := u.recordArgument(func(u *update) tensor { return u.argument("f32", weightCount, u.weights) })

	// state has the packed weights, and then the moments; it becomes the program's results. To donate an argument to the result with a
	// given index lets that result overwrite the argument's memory.
	state := []tensor{u.pack(u.trainedParts, weights)}
	// If some weights are frozen, the barrier completes the packing first. XLA would copy all weights if it still read some after it has
	// overwritten others.
	if trainedCount < weightCount {
		state[0] = u.do("optimization_barrier", state[0])
	}
	u.donate(weights, 0)
	for i := range u.moments {
		state = append(state, u.recordArgument(func(u *update) tensor { return u.argument("f32", trainedCount, u.moments[i]) }))
		u.donate(state[i+1], i+1)
	}

	// The optimizer's rule sees only the active part of the state, and its results are written back into that part.
	activeState := make([]tensor, len(state))
	for i, block := range state {
		activeState[i] = u.part(block, activePacked)
	}
	rule := u.adam
	if u.training.Optimizer.Name == "sgd" {
		rule = u.sgd
	}
	gradients := u.summedGradients(active)
	if u.training.ClipNorm > 0 {
		clip := u.recordArgument(func(u *update) tensor { return uploadArgument(u.invocation, []float32{u.clip}) })
		// reshape without dimensions makes a scalar, which broadcast repeats to the shape of the gradients.
		gradients = u.roundedProduct(gradients, u.broadcast(u.reshape(clip), gradients))
	}
	for i, next := range rule(gradients, activeState[0], activeState[1:]) {
		state[i] = u.overwrite(state[i], activePacked.Lo, next)
	}
	if u.averages != nil {
		state = append(state, u.movingAverage(state[0], len(state)))
	}
	// The first result is the whole vector of weights again, with the frozen ones unchanged.
	state[0] = u.unpack(u.trainedParts, weights, state[0])
	return state
}

// movingAverage returns the EMA after the update, given the new packed weights. resultIndex is its index among the program's results.
func (u *update) movingAverage(weights tensor, resultIndex int) tensor {
	size := weights.size()
	average := u.recordArgument(func(u *update) tensor { return u.argument("f32", size, u.averages) })
	u.donate(average, resultIndex)
	// The rate is an argument, since it changes during the EMA's warm-up.
	rate := u.recordArgument(func(u *update) tensor { return uploadArgument(u.invocation, []float32{u.blocks.AverageRate}) })
	rate = u.broadcast(u.reshape(rate), average)
	return u.do("add", average, u.roundedProduct(rate, u.do("subtract", weights, average)))
}

// summedGradients returns the packed gradients of the active weights, summed over all workers. Unless reducedGradients has them, they
// are put together from the device's exact sums. Each of u.sums covers one range of the weights, its part.
func (u *update) summedGradients(active engine.Part) tensor {
	b := u.blocks
	if u.reducedGradients != nil {
		n := trainedIn(u.training, active).size()
		return u.recordArgument(func(u *update) tensor { return u.argument("f32", n, u.reducedGradients) })
	}
	var parts []tensor
	coveredEnd := active.Lo // parts has the gradients of the active weights before this offset
	// The layers that no backward pass has reached get zeros.
	appendZeros := func(until int) {
		if n := trainedIn(u.training, engine.Part{Lo: coveredEnd, Hi: until}).size(); n > 0 {
			parts = append(parts, u.constant(tensor{dtype: "f32", dims: []int{n}}, 0))
		}
	}
	for i, sum := range slices.Backward(u.sums) { // The sums are in the order of the backward pass, so this is the order of the weights.
		isEmpty := sum.integers == nil && sum.shardFloats == nil
		if sum.part.Lo < coveredEnd || isEmpty { // A sum before coveredEnd is of weights that are not active.
			continue
		}
		appendZeros(sum.part.Lo)
		coveredEnd = sum.part.Hi
		// fromUnits turns the fixed-point integers into floats, which are then clipped by value.
		parts = append(parts, u.clipValue(u.fromUnits(u.integerSum(i)), u.training.ClipValue))
	}
	appendZeros(b.Head.Hi)
	// If the host has computed the loss, the device's gradients end before the proxies, whose gradients come from blocks.Sums.
	if u.deviceGradientsEnd() < b.Proxies.Hi && len(trainedIn(u.training, b.Proxies)) > 0 {
		parts = append(parts, u.recordArgument(func(u *update) tensor { return uploadArgument(u.invocation, b.Proxies.Of(u.blocks.Sums)) }))
	}
	return u.concat(0, parts...) // The 0 is the axis.
}

// integerSum returns sum i as integers. The floats of a single shard are converted too, so that they round as they would with several workers.
func (u *update) integerSum(i int) tensor {
	sum := u.sums[i]
	if sum.integers != nil {
		return u.recordArgument(func(u *update) tensor { return u.argument("i64", sum.size(), u.sums[i].integers) })
	}
	floats := u.recordArgument(func(u *update) tensor { return u.argument("f32", sum.part.Len(), u.sums[i].shardFloats) })
	// The floats take the same way as any shard's: rounding if the run asks for it, packing, and conversion to fixed point.
	return u.toUnits(u.roundAndPack(sum.floatSummand(u.rounds(sum.part)), floats))
}

// sgd is the rule of package optim, whose order of operations it keeps. Given the weights p and the momentum buffer in moments, it
// returns the new values of both.
func (u *update) sgd(grads, p tensor, moments []tensor) []tensor {
	rate := u.perWeight(func(m optim.Move) float32 { return float32(m.Rate) })
	decay := u.perWeight(func(m optim.Move) float32 { return float32(m.Decay) })
	// The rule is buffer = momentum*buffer + (grads + decay*p), and then p -= rate*buffer.
	kept := u.roundedProduct(u.float32Constant(p, u.training.Optimizer.Momentum), moments[0])
	buffer := u.do("add", kept, u.do("add", grads, u.roundedProduct(decay, p)))
	return []tensor{u.do("subtract", p, u.roundedProduct(rate, buffer)), buffer}
}

// adam is like sgd, for Adam and AdamW. It returns the new weights, first moments and second moments.
func (u *update) adam(grads, p tensor, moments []tensor) []tensor {
	config := u.training.Optimizer
	constants := func(m optim.Move) optim.AdamConstants {
		return optim.AdamConstantsOf(config, m, config.Name == "adamw")
	}
	// Shrink multiplies the weights, and Decay adds a multiple of them to the gradients. Rate is lr / (1 - beta1^t), and Correction is
	// sqrt(1 - beta2^t), for the group's update number t.
	shrink := u.perWeight(func(m optim.Move) float32 { return constants(m).Shrink })
	decay := u.perWeight(func(m optim.Move) float32 { return constants(m).Decay })
	rate := u.perWeight(func(m optim.Move) float32 { return constants(m).Rate })
	correction := u.perWeight(func(m optim.Move) float32 { return constants(m).Correction })
	// Keep1 and Keep2 are the betas, and New1 and New2 are 1 minus the betas. Like Eps, they are the same for all groups and steps.
	shared := constants(optim.Move{})
	constant := func(v float32) tensor { return u.float32Constant(p, float64(v)) }

	g := u.do("add", grads, u.roundedProduct(decay, p))
	p = u.roundedProduct(p, shrink)
	m := u.do("add", u.roundedProduct(constant(shared.Keep1), moments[0]), u.roundedProduct(constant(shared.New1), g))
	v := u.do("add", u.roundedProduct(constant(shared.Keep2), moments[1]), u.roundedProduct(u.roundedProduct(constant(shared.New2), g), g))
	denominator := u.do("add", u.inFloat64("divide", u.inFloat64("sqrt", v), correction), constant(shared.Eps))
	return []tensor{u.do("subtract", p, u.inFloat64("divide", u.roundedProduct(rate, m), denominator)), m, v}
}

// float32Constant returns a constant with the type of like, whose elements are v rounded to single precision.
func (u *update) float32Constant(like tensor, v float64) tensor {
	return u.constant(like, float64(float32(v)))
}

// perWeight returns a tensor that gives each active weight a hyperparameter of its group. hyperparameter computes it from the group's
// Move, which has the learning rate, the weight decay and the update count. Each call takes the next section of the table.
func (u *update) perWeight(hyperparameter func(optim.Move) float32) tensor {
	section := engine.Part{Lo: u.kindCount * len(u.training.Groups), Hi: (u.kindCount + 1) * len(u.training.Groups)}
	u.kindCount++
	// This request adds no argument. It is recorded so that every step fills the section with its own values.
	u.recordArgument(func(u *update) tensor {
		u.fillTable(section.Lo, hyperparameter)
		return tensor{}
	})
	return u.indexSelect(u.part(u.tableArgument, section), u.groupOfWeight)
}

// fillTable writes a hyperparameter of each updated group to the table, in the section that begins at the index at. A section
// has an entry for each group that is not frozen. The entries of the groups before firstGroup stay 0.
func (u *update) fillTable(at int, hyperparameter func(optim.Move) float32) {
	for i, g := range u.training.Groups[:u.firstGroup+len(u.moves)] {
		if g.LRScale == 0 { // the group is frozen
			continue
		}
		if i >= u.firstGroup {
			u.table[at] = hyperparameter(u.moves[i-u.firstGroup])
		}
		at++
	}
}

// inFloat64 computes in double precision and then rounds, which gives the correctly rounded result in single precision. GPUs have
// only approximations of divisions and roots in single precision.
func (u *update) inFloat64(operation string, x ...tensor) tensor {
	wide := make([]tensor, len(x))
	for i := range x {
		wide[i] = u.convert("f64", x[i])
	}
	return u.preventFusion(u.convert("f32", u.preventFusion(u.do(operation, wide...))))
}
