package engines

import (
	"fmt"
	"log/slog"

	"github.com/metrixml/metrix/engine"
	"github.com/metrixml/metrix/recipe"
)

// slowBF16 says why the engine onednn computes more slowly in bf16 than in f32, at the instruction set that e has or would get on this
// machine. It is empty if that is not so.
func slowBF16(e recipe.Engine) string {
	if e.Precision != "bf16" {
		return ""
	}
	FixISA(&e)
	switch e.ISA {
	case "avx512_core":
		return "bf16 is emulated on this processor, and slower than f32"
	case "avx512_core_amx":
		return "bf16 does not use this processor's AMX, and is slower than f32"
	}
	return ""
}

// SlowPrecision warns if a recipe trains on this machine's CPU in a precision that is slower than f32. Otherwise it is empty.
func SlowPrecision(r *recipe.Recipe) string {
	why := slowBF16(r.Engine)
	if why == "" || Expected(r) != "onednn" {
		return ""
	}
	return why + "; start the run with --set engine.precision=f32"
}

// UsePrecision changes the precision of a model's recipe for inference.
func UsePrecision(e *recipe.Engine, precision string) { e.Precision = precision }

// OpenToEmbed is Open for inference. Weights are float32 in every precision, so it takes f32 where the recipe's precision is unavailable,
// or slower than f32.
func OpenToEmbed(r *recipe.Recipe, name string, log *slog.Logger) (engine.Engine, Placement, error) {
	eng, at, err := Open(r, name, RankDevice, log)
	why := ""
	switch {
	case r.Engine.Precision == "f32":
	case err != nil:
		why = r.Engine.Precision + " is not available here"
	case eng.Name() == "onednn":
		here := r.Engine
		here.ISA = "auto" // inference is not held to the run's
		why = slowBF16(here)
	}
	if why == "" {
		return eng, at, err
	}
	single := *r
	single.Engine.Precision = "f32"
	fallback, fallbackAt, failed := Open(&single, name, RankDevice, log)
	if failed != nil {
		return eng, at, err
	}
	log.Info(fmt.Sprintf("%s; computing in f32", why))
	return fallback, fallbackAt, nil
}
