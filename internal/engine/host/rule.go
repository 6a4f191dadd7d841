package host

import (
	"slices"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/optim"
)

// Moves reports whether a device that knows the optimizers of package optim can update the weights. Those that a
// program has added, and weights that are changed after every update, are for the host.
func Moves(t *engine.Training) bool {
	return t != nil && t.Constrain == nil && slices.Contains([]string{"sgd", "adam", "adamw"}, t.Optimizer.Name)
}

// Moments is the part of the optimizer's state that belongs to single weights: vectors as long as Blocks.Weights.
func Moments(b *engine.Blocks) []float32 {
	all := b.Optimizer.Block()
	return all[:len(all)-len(steps(b))]
}

// steps counts the updates of each group.
func steps(b *engine.Blocks) []float32 {
	state := b.Optimizer.State()
	return state[len(state)-1].Data
}

// NextMoves counts an update of a part of the weights. It returns how its groups move, which are those of
// Training.Groups from the one numbered first on. A group that does not move has the zero Move.
func NextMoves(b *engine.Blocks, t *engine.Training, lr float64, active engine.Part) (first int, moves []optim.Move, err error) {
	if err := b.CheckUpdate(t); err != nil {
		return 0, nil, err
	}
	first, last, err := optim.Active(t.Groups, active)
	if err != nil {
		return 0, nil, err
	}
	counts := steps(b)
	for i, g := range t.Groups[first:last] {
		if g.LRScale == 0 {
			moves = append(moves, optim.Move{})
			continue
		}
		counts[first+i]++
		moves = append(moves, optim.Move{Rate: lr * g.LRScale, Decay: g.WeightDecay, Count: float64(counts[first+i])})
	}
	return first, moves, nil
}
