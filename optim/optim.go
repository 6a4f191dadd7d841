package optim

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// Group is the range [Lo, Hi) of the parameter block.
type Group struct {
	Lo, Hi      int
	LRScale     float64 // the group's learning rate is LRScale x the schedule's; 0 keeps the parameters as they are
	WeightDecay float64 // >= 0
}

// Range is the range [Lo, Hi) of a flat block.
type Range struct{ Lo, Hi int }

// Of returns the range of a block.
func (r Range) Of(block []float32) []float32 { return block[r.Lo:r.Hi:r.Hi] }

// Len is the number of floats in the range.
func (r Range) Len() int { return r.Hi - r.Lo }

// Named is a view of a part of an optimizer's state.
type Named struct {
	Name string
	Data []float32
}

// Config chooses an optimizer.
type Config struct {
	Name     string     // one of Names
	Momentum float64    // sgd's momentum, in [0, 1); the buffer is momentum x buffer + gradient
	Betas    [2]float64 // betas of adam and adamw, each in [0, 1)
	Eps      float64    // epsilon of adam and adamw, > 0
	Threads  int        // goroutines of a Step, >= 1
}

// DefaultConfig is AdamW with PyTorch's constants on one thread.
func DefaultConfig() Config {
	return Config{Name: "adamw", Momentum: 0.9, Betas: [2]float64{0.9, 0.999}, Eps: 1e-8, Threads: 1}
}

// Active returns the indices [lo, hi) of the groups that lie in the range active. A range that cuts a
// group in two is an error. If no group lies in the range, lo and hi are 0.
func Active(groups []Group, active Range) (lo, hi int, err error) {
	lo, hi = len(groups), 0
	for i, g := range groups {
		switch {
		case g.Hi <= active.Lo || g.Lo >= active.Hi:
			continue
		case g.Lo < active.Lo || g.Hi > active.Hi:
			return 0, 0, fmt.Errorf("optim: step of [%d, %d) cuts group %d, which covers [%d, %d); a group moves as a whole",
				active.Lo, active.Hi, i, g.Lo, g.Hi)
		}
		lo, hi = min(lo, i), i+1
	}
	return min(lo, hi), hi, nil // without an active group, lo is still len(groups)
}

// Trained returns the parts of the range active that belong to groups with a learning rate other than 0. Adjacent parts are merged.
func Trained(groups []Group, active Range) (parts []Range) {
	for _, g := range groups {
		lo, hi := max(g.Lo, active.Lo), min(g.Hi, active.Hi)
		if g.LRScale == 0 || lo >= hi {
			continue
		}
		if n := len(parts); n > 0 && parts[n-1].Hi == lo {
			parts[n-1].Hi = hi
		} else {
			parts = append(parts, Range{lo, hi})
		}
	}
	return parts
}

// New returns an optimizer for n parameters with zero state. Groups must be in ascending order and
// cover [0, n) without gaps. An unknown name is an error, and so are constants that would give NaN.
func New(c Config, n int, groups []Group) (*Optimizer, error) {
	i := slices.Index(Names(), c.Name)
	if i < 0 {
		return nil, fmt.Errorf("optim: the optimizer is %q; it must be one of %s", c.Name, strings.Join(Names(), ", "))
	}
	rule := rules()[i] // rules lists the registered optimizers in the order of Names
	if rule.Update == nil {
		return nil, fmt.Errorf("optim: the optimizer %s is registered without an Update function; give it one", c.Name)
	}
	if err := cmp.Or(c.check(), checkGroups(groups, n)); err != nil {
		return nil, err
	}
	// The block has n values for each kind of state, and then a count of updates for each group.
	return &Optimizer{cfg: c, rule: rule, n: n, groups: groups, block: make([]float32, len(rule.State)*n+len(groups))}, nil
}
