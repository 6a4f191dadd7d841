package engine

import (
	"errors"
	"fmt"
)

// Check refuses a Config that lacks what every replica needs: a network, and room for its weights.
func (c Config) Check() error {
	n, b := c.Network, c.Blocks
	switch {
	case n == nil:
		return errors.New("engine: Config.Network is nil; make one with model.Build")
	case b == nil:
		return errors.New("engine: Config.Blocks is nil; make them with engine.NewBlocks")
	case len(b.Weights) < n.NumParams() || len(b.Buffers) < n.NumBuffers():
		return fmt.Errorf("engine: Config.Blocks has %d weights and %d statistics, but %s has %d and %d; make them with engine.NewBlocks of this network",
			len(b.Weights), len(b.Buffers), n.Name, n.NumParams(), n.NumBuffers())
	}
	return nil
}

// CheckStep refuses blocks that have no room for the sums of a training step. b may be nil.
func (b *Blocks) CheckStep(t *Training) error {
	switch {
	case b == nil:
		return errors.New("engine: the Blocks are nil; make them with engine.NewBlocks")
	case t == nil:
		return errors.New("engine: the Training is nil; a replica that is opened without Config.Training only embeds")
	case len(b.Sums) < b.Statistics.Hi:
		return errors.New("engine: the Blocks have no room for gradients; call Blocks.Train first")
	}
	return nil
}

// CheckUpdate is CheckStep, and also refuses blocks without an optimizer.
func (b *Blocks) CheckUpdate(t *Training) error {
	if b != nil && b.Optimizer == nil {
		return errors.New("engine: the Blocks have no optimizer; give one to Blocks.Train")
	}
	return b.CheckStep(t)
}
