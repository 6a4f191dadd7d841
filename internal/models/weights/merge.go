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
		layer := p.Name[:max(0, len(p.Name)-len(".weight"))]
		down, adapted := byName[layer+".lora_a.weight"]
		if !adapted {
			continue
		}
		a, b := down.Slice(m.Params), byName[layer+".lora_b.weight"].Slice(m.Params)
		rank, in := down.Shape[0], down.Shape[1]
		for i := range dst {
			sum := float64(dst[i])
			for k := range rank {
				sum += float64(b[i/in*rank+k]) * float64(a[k*in+i%in])
			}
			dst[i] = float32(sum)
		}
	}
	return Model{Network: plain, Params: params, Buffers: m.Buffers, Metadata: m.Metadata}
}

// Adapted returns the tensors of a model that Merge drops or changes: LoRA's matrices, and the weights that they adapt.
func Adapted(m Model) []checkpoint.Tensor {
	all := Tensors(m.Network, m.Params, m.Buffers)
	beside := map[string]bool{}
	for _, t := range all {
		if layer, _, isAdapter := strings.Cut(t.Name, ".lora_"); isAdapter {
			beside[t.Name] = true
			beside[layer+".weight"] = true
		}
	}
	return slices.DeleteFunc(all, func(t checkpoint.Tensor) bool { return !beside[t.Name] })
}
