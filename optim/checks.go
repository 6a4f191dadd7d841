package optim

import (
	"fmt"
	"math"
)

func isFinite(x float64) bool { return !math.IsNaN(x) && !math.IsInf(x, 0) }

func isBeta(x float64) bool { return x >= 0 && x < 1 }

// check refuses constants with which a built-in rule gives NaN. A registered rule gives them its own meaning.
func (c Config) check() error {
	adam := c.Name == "adam" || c.Name == "adamw"
	switch {
	case adam && (!isBeta(c.Betas[0]) || !isBeta(c.Betas[1])):
		return fmt.Errorf("optim: the betas of %s are %v; each must be at least 0 and below 1, as in DefaultConfig", c.Name, c.Betas)
	case adam && (c.Eps <= 0 || !isFinite(c.Eps)):
		return fmt.Errorf("optim: eps of %s is %v; it must be above 0, as in DefaultConfig, or a gradient of 0 is divided by 0", c.Name, c.Eps)
	case c.Name == "sgd" && !isFinite(c.Momentum):
		return fmt.Errorf("optim: the momentum of sgd is %v; it must be at least 0 and below 1", c.Momentum)
	}
	return nil
}

// checkGroups refuses groups that are not ranges of n parameters in ascending order.
func checkGroups(groups []Group, n int) error {
	if n < 0 {
		return fmt.Errorf("optim: the number of parameters is %d; it must be at least 0", n)
	}
	end := 0
	for i, g := range groups {
		switch {
		case g.Lo < end || g.Hi < g.Lo || g.Hi > n:
			return fmt.Errorf("optim: group %d covers [%d, %d); groups must be ranges of the %d parameters, in ascending order and without overlap", i, g.Lo, g.Hi, n)
		case !isFinite(g.LRScale) || !isFinite(g.WeightDecay):
			return fmt.Errorf("optim: group %d has the LRScale %v and the WeightDecay %v; both must be finite", i, g.LRScale, g.WeightDecay)
		}
		end = g.Hi
	}
	return nil
}

// checkStep refuses a learning rate that is not finite, and params or grads that are too short for the groups.
func checkStep(groups []Group, params, grads []float32, lr float64) error {
	if !isFinite(lr) {
		return fmt.Errorf("optim: the learning rate is %v; it must be finite", lr)
	}
	for _, g := range groups {
		if g.LRScale != 0 && g.Hi > min(len(params), len(grads)) {
			return fmt.Errorf("optim: a step has %d parameters and %d gradients, but a group ends at %d; both need the length given to New", len(params), len(grads), g.Hi)
		}
	}
	return nil
}
