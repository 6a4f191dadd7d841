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
	// backbone and frozen are offsets in the flat vector of all parameters: the end of the backbone, and that of its frozen layers.
	backbone, err := spec.Made()
	if err != nil {
		return nil, err
	}
	frozen := 0
	if m.Frozen != "" {
		if frozen, err = spec.End(m.Frozen); err != nil {
			return nil, err
		}
	}
	var ends []int // the offset at which the parameters of each block end
	for _, cut := range spec.Cuts() {
		end, err := spec.End(cut)
		if err != nil {
			return nil, err
		}
		ends = append(ends, end)
	}
	slices.Sort(ends)
	ends = slices.Compact(ends)
	return func(p model.Param) float64 {
		switch {
		case p.Offset >= backbone:
			return 1
		case p.Offset < frozen, m.LoRA > 0 && !strings.Contains(p.Name, ".lora_"):
			return 0
		}
		before, _ := slices.BinarySearch(ends, p.Offset+1)
		return o.BackboneLRScale * math.Pow(o.LayerDecay, float64(len(ends)-before))
	}, nil
}
