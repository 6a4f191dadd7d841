package worker

import (
	"fmt"
	"slices"

	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/optim"
)

// The optimizer's moments of frozen weights stay zero, so checkpoints and joins leave them out.

// trainedMoments returns views of the optimizer's moments of trained weights, and of its counts of updates.
func trainedMoments(o *optim.Optimizer) (tensors []checkpoint.Tensor) {
	state := o.State()
	last := len(state) - 1
	for _, moment := range state[:last] {
		tensors = append(tensors, cutMoment(moment.Name, moment.Data, o.Trained())...)
	}
	return append(tensors, flatTensor(state[last].Name, state[last].Data))
}

// cutMoment returns a view of each range of a moment, with a name like mean[128:512]. A whole moment keeps its name.
func cutMoment(name string, values []float32, ranges []optim.Range) (tensors []checkpoint.Tensor) {
	for _, r := range ranges {
		t := flatTensor(name, values[r.Lo:r.Hi])
		if len(t.Data) < len(values) {
			t.Name = fmt.Sprintf("%s[%d:%d]", name, r.Lo, r.Hi)
		}
		tensors = append(tensors, t)
	}
	return tensors
}

func flatTensor(name string, values []float32) checkpoint.Tensor {
	return checkpoint.Tensor{Name: name, Shape: []int{len(values)}, Data: values}
}

// cutStoredMoments cuts the moments of a checkpoint as trainedMoments does. Earlier releases stored each moment whole, with the zeros
// of the frozen weights.
func cutStoredMoments(stored []checkpoint.Tensor, o *optim.Optimizer) (tensors []checkpoint.Tensor) {
	state := o.State()
	moments := state[:len(state)-1]
	for _, t := range stored {
		if slices.ContainsFunc(moments, func(m optim.Named) bool { return m.Name == t.Name && len(m.Data) == len(t.Data) }) {
			tensors = append(tensors, cutMoment(t.Name, t.Data, o.Trained())...)
		} else {
			tensors = append(tensors, t)
		}
	}
	return tensors
}

// withoutFrozenMoments returns the blocks of a state, with the optimizer's block replaced by the views from trainedMoments.
func withoutFrozenMoments(blocks [][]float32, o *optim.Optimizer) (kept [][]float32) {
	moments := o.Block()
	for _, b := range blocks {
		if len(b) == 0 || len(b) != len(moments) || &b[0] != &moments[0] {
			kept = append(kept, b)
			continue
		}
		for _, t := range trainedMoments(o) {
			kept = append(kept, t.Data)
		}
	}
	return kept
}
