package weights

import (
	"slices"
	"strings"

	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/model"
)

// Merge returns a model with LoRA's matrices added to the weights that they adapt. plain is the same network without LoRA.
func Merge(m Model, plain *model.Network) Model {
	byName := map[string]model.Param{}
	for _, p := range m.Network.Params {
		byName[p.Name] = p
	}
	params := make([]float32, plain.NumParams())
	for _, p := range plain.Params {
		dst := p.Slice(params)
		copy(dst, byName[p.Name].Slice(m.Params))
		layer, isWeight := strings.CutSuffix(p.Name, ".weight")
		down, hasAdapter := byName[layer+".lora_a.weight"]
		if !isWeight || !hasAdapter {
			continue
		}
		// The weight W is outputs x inputs, A is rank x inputs, and B is outputs x rank. W becomes W + BA.
		a, b := down.Slice(m.Params), byName[layer+".lora_b.weight"].Slice(m.Params)
		rank, inputs := down.Shape[0], down.Shape[1]
		for i := range dst {
			row, column := i/inputs, i%inputs
			sum := float64(dst[i])
			for k := range rank {
				sum += float64(b[row*rank+k]) * float64(a[k*inputs+column])
			}
			dst[i] = float32(sum)
		}
	}
	return Model{Network: plain, Params: params, Buffers: m.Buffers, Metadata: m.Metadata}
}

// Adapted returns the tensors of a model that Merge drops or changes: LoRA's matrices, and the weights that they adapt.
func Adapted(m Model) []checkpoint.Tensor {
	all := Tensors(m.Network, m.Params, m.Buffers)
	isAffected := map[string]bool{}
	for _, t := range all {
		if layer, _, isAdapter := strings.Cut(t.Name, ".lora_"); isAdapter {
			isAffected[t.Name] = true
			isAffected[layer+".weight"] = true
		}
	}
	return slices.DeleteFunc(all, func(t checkpoint.Tensor) bool { return !isAffected[t.Name] })
}
