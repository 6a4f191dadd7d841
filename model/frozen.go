package model

import "slices"

// Freeze returns a copy of the network in which the parameters chosen by frozen are not trained. The running statistics of a batch
// norm are frozen if its scale and shift are.
func (n *Network) Freeze(frozen func(Param) bool) *Network {
	out := *n
	out.Params, out.Buffers = slices.Clone(n.Params), slices.Clone(n.Buffers)
	for i, p := range out.Params {
		out.Params[i].Frozen = frozen(p)
	}
	out.freeze(n.Backbone)
	out.freeze(n.Head)
	return &out
}

// freeze marks the running statistics of each batch norm in layers as frozen, unless its scale or its shift is trained.
func (n *Network) freeze(layers []Layer) {
	for _, l := range layers {
		switch l := l.(type) {
		case *Residual:
			n.freeze(l.Main)
			n.freeze(l.Shortcut)
		case *BatchNorm:
			isFrozen := !n.Trains(l.W, l.B)
			n.Buffers[l.Mean].Frozen, n.Buffers[l.Var].Frozen = isFrozen, isFrozen
		}
	}
}

// Trains reports whether training changes any of these parameters.
func (n *Network) Trains(refs ...Ref) bool {
	return slices.ContainsFunc(refs, func(r Ref) bool { return r != None && !n.Params[r].Frozen })
}

// Live reports whether a batch norm is trained, so that it normalises with the statistics of a batch.
func (n *Network) Live(l *BatchNorm) bool { return !n.Buffers[l.Mean].Frozen }
