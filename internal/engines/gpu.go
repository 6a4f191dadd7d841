package engines

import (
	"errors"
	"slices"
	"strconv"

	"github.com/metrixml/metrix/engine/cuda/probe"
	"github.com/metrixml/metrix/engine/xla"
	"github.com/metrixml/metrix/recipe"
)

// OnGPU reports whether the engine xla would train a recipe on GPUs here. On a machine without any plugin, which can only plan the run,
// that holds for a recipe that names the engine.
func OnGPU(r *recipe.Recipe) bool {
	e, err := Of(r, "")
	if err != nil || e.Name != "xla" && e.Name != "auto" {
		return false
	}
	p, err := xla.Look()
	if err != nil {
		return e.Name == "xla" && errors.Is(err, xla.ErrNoPlugin)
	}
	return p.Accelerates() && (e.Name == "xla" || Visible() > 0)
}

// HasBF16 reports whether the GPUs here have tensor cores for bf16, which NVIDIA's lack before compute capability 8.
func HasBF16() bool {
	return !slices.ContainsFunc(probe.Devices(), func(d probe.Device) bool {
		capability, err := strconv.ParseFloat(d.Capability, 64)
		return err == nil && capability < 8
	})
}

// GPUs is the number of GPUs that a worker takes.
func (n Count) GPUs() int {
	if n == allDevices {
		return max(1, Visible())
	}
	return max(1, int(n))
}
