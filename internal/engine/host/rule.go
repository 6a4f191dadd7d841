package host

import (
	"slices"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/optim"
)

// Moves reports whether a device that implements the optimizers of package optim can update the weights. The host must do
// the update if a program has added its own optimizer, or if Training.Constrain changes the weights after every update.
func Moves(t *engine.Training) bool {
	return t != nil && t.Constrain == nil && slices.Contains([]string{"sgd", "adam", "adamw"}, t.Optimizer.Name)
}

// Moments returns the per-weight part of the optimizer's state: vectors as long as Blocks.Weights.
func Moments(b *engine.Blocks) []float32 {
	all := b.Optimizer.Block()
	return all[:len(all)-len(updateCounts(b))]
}

// updateCounts returns the optimizer's count of updates for each group.
func updateCounts(b *engine.Blocks) []float32 {
	state := b.Optimizer.State()
	return state[len(state)-1].Data
}

// NextMoves counts an update of the weights in active, and returns the learning rate, weight decay and update count of each of its
// groups. moves[i] belongs to Training.Groups[first+i]. A frozen group has the zero Move.
func NextMoves(b *engine.Blocks, t *engine.Training, lr float64, active engine.Part) (first int, moves []optim.Move, err error) {
	if err := b.CheckUpdate(t); err != nil {
		return 0, nil, err
	}
	first, last, err := optim.Active(t.Groups, active)
	if err != nil {
		return 0, nil, err
	}
	counts := updateCounts(b)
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
