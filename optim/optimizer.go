package optim

import (
	"github.com/metrixml/metrix/internal/numeric/parallel"
)

// Optimizer applies gradients to parameters by a rule. Its state is one value of each kind for every
// parameter and one count of updates for every group, in one block. It is used from one goroutine at a time.
//
// With Adam's two kinds of state, the block is: n first moments, n second moments, and the counts of the groups.
type Optimizer struct {
	cfg    Config
	rule   Rule
	n      int // number of parameters
	groups []Group
	block  []float32
}

// Block is the whole state in one block, shared with the optimizer: overwriting it restores another
// optimizer's state of the same configuration, groups and length.
func (o *Optimizer) Block() []float32 { return o.block }

// State names the parts of Block: one value per parameter each, and "steps" with the number of updates of
// each group.
func (o *Optimizer) State() []Named {
	var out []Named
	for i, name := range o.rule.State {
		out = append(out, Named{name, o.block[i*o.n : (i+1)*o.n : (i+1)*o.n]})
	}
	return append(out, Named{"steps", o.steps()})
}

// Trained returns the parameters whose learning rate is not 0. The state of all others stays zero.
func (o *Optimizer) Trained() []Range { return Trained(o.groups, Range{Hi: o.n}) }

// steps counts the updates of each group. A float32 counts exactly up to 2^24, and then stops
// increasing. The bias corrections have long been 1 by then.
func (o *Optimizer) steps() []float32 { return o.block[len(o.rule.State)*o.n:] }

// Step updates the groups that lie in active, with learning rate lr, from grads (read only). Groups outside
// active, and groups with the learning rate 0, keep their parameters, their state and their own count of steps. So a frozen
// backbone's weights do not decay, and its bias correction starts when its training does. Params and grads have the length given to
// New. A group that active cuts in two is an error, and then nothing has changed.
func (o *Optimizer) Step(params, grads []float32, lr float64, active Range) error {
	lo, hi, err := Active(o.groups, active) // indices of groups, not of parameters
	if err != nil {
		return err
	}
	if err := checkStep(o.groups[lo:hi], params, grads, lr); err != nil {
		return err
	}
	for i := lo; i < hi; i++ {
		if o.groups[i].LRScale != 0 {
			o.steps()[i]++
		}
	}
	o.each(lo, hi, func(group, from, to int) {
		g := o.groups[group]
		if g.LRScale == 0 {
			return
		}
		m := Move{Rate: lr * g.LRScale, Decay: g.WeightDecay, Count: float64(o.steps()[group])}
		state := make([][]float32, len(o.rule.State))
		for i := range state {
			state[i] = o.block[i*o.n+from : i*o.n+to]
		}
		o.rule.Update(o.cfg, m, params[from:to], grads[from:to], state)
	})
	return nil
}

// grain is the smallest number of parameters that is worth a goroutine.
const grain = 1 << 14

// each divides the parameters of the groups with the indices [lo, hi) into equal pieces, for up to Config.Threads goroutines, and waits
// for all of them. It calls update with each range of parameters [from, to) that a piece and a group have in common. Updates are
// elementwise, so where the pieces end changes nothing.
func (o *Optimizer) each(lo, hi int, update func(group, from, to int)) {
	if lo >= hi {
		return
	}
	first := o.groups[lo].Lo
	length := o.groups[hi-1].Hi - first
	updatePiece := func(from, to int) {
		for i := lo; i < hi; i++ {
			if a, b := max(from, o.groups[i].Lo), min(to, o.groups[i].Hi); a < b {
				update(i, a, b)
			}
		}
	}
	pieces := max(1, min(o.cfg.Threads, (length+grain-1)/grain))
	parallel.For(pieces, pieces, func(_, i int) {
		updatePiece(first+length*i/pieces, first+length*(i+1)/pieces)
	})
}
