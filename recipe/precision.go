package recipe

import (
	"slices"

	"github.com/metrixml/metrix/internal/engine"
)

// PrefersBF16OnCPUs reports whether engine.precision defaults to bf16 where onednn computes the recipe with avx512_bf16. Only the paired
// kernels in the blocked layout are faster than f32 there. It is for metrix's own commands, like Resolve.
func (r *Recipe) PrefersBF16OnCPUs() bool {
	e := r.Engine
	return r.Model.Pretrained != "" && engine.MayHave(e.Name, engine.KernelChoice) &&
		slices.Contains([]string{"auto", "avx512_core_bf16"}, e.ISA) && e.Kernels == "paired" && e.Layout == "blocked"
}

func (s *resolution) hasBF16OnGPUs(string) bool {
	gpus, bf16 := s.gpus()
	return gpus && bf16
}

func (s *resolution) hasBF16OnCPUs(string) bool {
	return s.PrefersBF16OnCPUs() && !s.onGPUs() && s.facts.FastBF16 != nil && s.facts.FastBF16(s.Recipe)
}
