package recipe

import (
	"math"
	"slices"
	"strings"

	"github.com/metrixml/metrix/model"
)

// NewRate returns a function that gives each parameter's learning rate as a multiple of the schedule's. The embedding layer has 1,
// and a frozen parameter has 0. The function is nil if all parameters are trained alike.
func (r *Recipe) NewRate() (func(model.Param) float64, error) {
	m, o, spec := r.Model, r.Optimizer, r.spec()
	if m.Frozen == "" && m.LoRA == 0 && o.BackboneLRScale == 1 && o.LayerDecay == 1 {
		return nil, nil
	}
	// The ends are offsets in the flat vector of all parameters, which has the backbone's first.
	backboneEnd, err := spec.Made() // where the pretrained parameters end
	if err != nil {
		return nil, err
	}
	frozenEnd := 0
	if m.Frozen != "" {
		frozenEnd, err = spec.End(m.Frozen)
		if err != nil {
			return nil, err
		}
	}
	var blockEnds []int // the offset at which the parameters of each block end
	for _, cut := range spec.Cuts() {
		end, err := spec.End(cut)
		if err != nil {
			return nil, err
		}
		blockEnds = append(blockEnds, end)
	}
	// The cuts name both blocks and their stages, so some end at the same offset.
	slices.Sort(blockEnds)
	blockEnds = slices.Compact(blockEnds)
	return func(p model.Param) float64 {
		if p.Offset >= backboneEnd {
			return 1
		}
		frozenByLoRA := m.LoRA > 0 && !strings.Contains(p.Name, ".lora_") // With LoRA, only the adapters of the backbone train.
		if p.Offset < frozenEnd || frozenByLoRA {
			return 0
		}
		// The rate falls by the factor LayerDecay for each block from the parameter's own up to the head.
		block, _ := slices.BinarySearch(blockEnds, p.Offset+1) // the first block that ends after the offset
		return o.BackboneLRScale * math.Pow(o.LayerDecay, float64(len(blockEnds)-block))
	}, nil
}
