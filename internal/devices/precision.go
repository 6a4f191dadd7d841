package devices

import (
	"log/slog"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/onednn"
	"github.com/metrixml/metrix/internal/engine/xla"
	"github.com/metrixml/metrix/recipe"
)

// These are values of engine.isa, the instruction set to which a run limits its CPU libraries.
const (
	isaEmulatingBF16 = "avx512_core" // AVX-512 without instructions for bf16
	isaBF16          = "avx512_core_bf16"
	isaAMX           = "avx512_core_amx"
)

const (
	// channelsLast is the value of engine.layout that bf16 needs in order to use AMX.
	channelsLast = "channels_last"
	// pairedKernels is the value of engine.kernels with which onednn's own kernels also multiply in bf16, in wide layers and attention.
	pairedKernels = "paired"
)

// needsOneDNN3 is the message for a processor with AMX whose oneDNN is too old to use it.
const needsOneDNN3 = "training in bf16 uses AMX only with oneDNN 3, which the wheel, the archive and the images have; with this one it is slower than f32"

// configured applies a recipe's layout, kernels and attention to an engine, as far as the engine supports them. eng may be nil.
func configured(eng engine.Engine, settings recipe.Engine) engine.Engine {
	if settings.Attention == "cudnn" {
		xla.FuseAttention(eng)
	}
	tunable, ok := eng.(onednn.Tunable)
	switch {
	case ok && settings.Layout == channelsLast:
		return tunable.ChannelsLast()
	case ok && settings.Kernels == pairedKernels:
		return tunable.Paired()
	}
	return eng
}

// isaForBF16 is the instruction set that bf16 gets on this machine.
func isaForBF16() string { return newRunISA("bf16") }

// hasOneDNN2 reports whether this machine's oneDNN is older than version 3.
func hasOneDNN2() bool {
	eng, _ := onednn.Find(engine.F32) // eng is nil if oneDNN is not installed
	e, ok := eng.(onednn.Tunable)
	return ok && e.LibraryMajor() < 3
}

// slowBF16 says why the engine onednn trains more slowly in bf16 than in f32, at the instruction set that e has or would get on this
// machine. oneDNN2 is the result of hasOneDNN2. It returns "" if bf16 is not slower, or if e has another precision.
func slowBF16(e recipe.Engine, oneDNN2 bool) string {
	FixISA(&e) // replaces auto by this machine's instruction set
	if e.Precision != "bf16" {
		return ""
	}
	switch {
	case e.ISA == isaEmulatingBF16:
		return "bf16 is emulated on this processor, and slower than f32"
	case e.ISA == isaAMX && oneDNN2:
		return needsOneDNN3
	case e.ISA == isaAMX && e.Layout != channelsLast:
		return "bf16 uses AMX only with engine.layout=channels_last, and is otherwise slower than f32"
	}
	return ""
}

// SlowPrecision returns a warning if a recipe trains on this machine's CPU in a precision that is slower than f32, and otherwise "".
func SlowPrecision(r *recipe.Recipe) string {
	if r.Engine.Precision != "bf16" || Expected(r) != "onednn" {
		return ""
	}
	return slowBF16(r.Engine, hasOneDNN2())
}

// speedNote is Report.Speed for the precision that was asked for, on a machine whose instruction set for bf16 is isa.
func speedNote(precision, isa string, oneDNN2 bool) string {
	if isa == isaAMX { // advice on AMX is useful whichever precision was requested
		precision = "bf16"
	}
	return slowBF16(recipe.Engine{Precision: precision, ISA: isa}, oneDNN2)
}

// UsePrecision changes the precision of a model's recipe for inference, and takes the layout and the kernels that suit it on this machine.
func UsePrecision(e *recipe.Engine, precision string) {
	switch {
	case precision == "bf16" && isaForBF16() == isaAMX:
		e.Layout = channelsLast
	case precision != e.Precision: // The recipe's layout and kernels were chosen for its own precision.
		e.Layout = "blocked"
		e.Kernels = pairedKernels
	}
	e.Precision = precision
}

// slowInference says why inference with onednn is slower in e's precision than in f32 at the instruction set isa, or returns "".
// It ignores the version of oneDNN. On AMX it advises the flag --precision, which also sets the layout (UsePrecision).
func slowInference(e recipe.Engine, isa string) string {
	e.ISA = isa
	const oneDNN2 = false
	why := slowBF16(e, oneDNN2)
	if why != "" && isa == isaAMX {
		return "bf16 uses AMX only with --precision bf16, and is otherwise slower than f32"
	}
	return why
}

// OpenToEmbed is Open for inference. Weights are float32 in every precision, so it takes f32 where the recipe's precision is unavailable,
// or slower than f32.
func OpenToEmbed(r *recipe.Recipe, name string, log *slog.Logger) (engine.Engine, Placement, error) {
	eng, at, err := Open(r, name, RankDevice, log)
	if r.Engine.Precision == "f32" {
		return eng, at, err
	}
	whyF32 := "" // stays empty if the recipe's precision is kept
	switch {
	case err != nil:
		whyF32 = r.Engine.Precision + " is not available here"
	case eng.Name() == "onednn":
		whyF32 = slowInference(r.Engine, isaForBF16())
	}
	if whyF32 == "" {
		return eng, at, err
	}
	inF32 := *r
	UsePrecision(&inF32.Engine, "f32")
	fallback, fallbackAt, fallbackErr := Open(&inF32, name, RankDevice, log)
	// If f32 fails too, the outcome of the first attempt stands, whether that is an engine or an error.
	if fallbackErr != nil {
		return eng, at, err
	}
	fallbackAt.WhyF32 = whyF32
	return fallback, fallbackAt, nil
}
