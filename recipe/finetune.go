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
	backboneEnd, err := spec.Made()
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
	slices.Sort(blockEnds)
	blockEnds = slices.Compact(blockEnds)
	return func(p model.Param) float64 {
		switch {
		case p.Offset >= backboneEnd:
			return 1
		case p.Offset < frozenEnd, m.LoRA > 0 && !strings.Contains(p.Name, ".lora_"):
			return 0
		}
		// The rate falls by the factor LayerDecay for each block between the parameter and the head.
		block, _ := slices.BinarySearch(blockEnds, p.Offset+1)
		return o.BackboneLRScale * math.Pow(o.LayerDecay, float64(len(blockEnds)-block))
	}, nil
}
