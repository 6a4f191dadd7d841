package devices

import (
	"fmt"

	"github.com/metrixml/metrix/internal/engine"
)

// Verdict says which engine a recipe gets on this machine, and why it gets no faster one.
func (r *Report) Verdict() string {
	asked := fmt.Sprintf("engine.name: %s with engine.precision: %s", r.Asked, r.Precision)
	if r.Used == "" {
		return asked + " cannot be used here."
	}
	text := fmt.Sprintf("%s computes on %s.", asked, r.Used)
	// The engines are listed fastest first, so those before the used one are faster.
	for _, e := range r.Engines {
		if e.Name == r.Used {
			break
		}
		switch {
		// xla is not worth a mention if cuda uses the GPU, or if there is no NVIDIA GPU.
		case e.Name == "xla" && (r.Used == "cuda" || len(r.CUDA.Devices) == 0):
		case r.Asked != engine.Auto && e.Usable:
			text += fmt.Sprintf(" %s is faster and can be used here; engine.name: auto takes it.", e.Name)
		case e.Name == "xla":
			text += " The GPU is not used; the line of xla above says why."
		case r.Program.GPU || e.Name != "cuda":
			text += fmt.Sprintf(" The faster engine %s cannot be used; its line above says why.", e.Name)
		}
	}
	return text
}

// Irrelevant reports whether nobody would expect an engine to work here: xla without a GPU, or cuda in a program that was built without it.
func (r *Report) Irrelevant(name string) bool {
	return name == "xla" && len(r.CUDA.Devices) == 0 || name == "cuda" && !r.Program.GPU
}

// Reference names the CPU engine with which the used one can be compared in f32. It is empty if there is none.
func (r *Report) Reference() (name string) {
	for _, e := range r.Engines {
		hasF32 := e.Name == "onednn" && e.Usable || e.Name == "gorgonia"
		if hasF32 && e.Name != r.Used {
			name = e.Name
		}
	}
	return name
}

// UsualPrecision is the precision in which the used engine is checked unless the user names one.
func (r *Report) UsualPrecision() string {
	if r.Used == "xla" && Accelerated() && HasBF16() {
		return "bf16"
	}
	return "f32"
}
