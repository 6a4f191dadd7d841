package devices

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strings"

	"golang.org/x/sys/cpu"

	"github.com/metrixml/metrix/internal/engine/onednn"
	"github.com/metrixml/metrix/internal/message/usererror"
	"github.com/metrixml/metrix/recipe"
)

// Libraries choose their kernels by the processor's instruction set (ISA), and the kernels decide how sums round. So that different
// processors compute the same bits, a run fixes the ISA level: the recipe's engine.isa, or for auto the level of the machine that
// creates the run. Every worker limits its libraries to that level before they start.

// The environment variables that limit oneDNN and OpenBLAS to an ISA level.
const (
	isaOneDNN   = "ONEDNN_MAX_CPU_ISA"
	isaOpenBLAS = "OPENBLAS_CORETYPE"
)

// isaLevel is an ISA level. name is oneDNN's name for it, in lower case, and processor is OpenBLAS's name for a processor that has it.
// here says that this machine supports the level.
type isaLevel struct {
	name, processor string
	here            bool
}

// isaLevels are the levels of x86 processors, the lowest first.
func isaLevels() []isaLevel {
	x := &cpu.X86
	wide := x.HasAVX512F && x.HasAVX512BW && x.HasAVX512VL && x.HasAVX512DQ
	return []isaLevel{
		{"sse41", "Nehalem", x.HasSSE41},
		{"avx2", "Haswell", x.HasAVX2 && x.HasFMA},
		{"avx512_core", "SkylakeX", wide},
		{"avx512_core_bf16", "SkylakeX", wide && x.HasAVX512BF16},
		{"avx512_core_amx", "SkylakeX", wide && x.HasAVX512BF16 && x.HasAMXTile && x.HasAMXBF16},
	}
}

// FixISA replaces engine.isa auto, in the recipe of a new run, by the highest level that this machine has and that
// the precision uses. On processors other than x86, auto stays.
func FixISA(e *recipe.Engine) {
	if e.ISA != "auto" || runtime.GOARCH != "amd64" {
		return
	}
	// The user's limit for oneDNN also limits the run. The levels above avx512_core add only instructions for bf16.
	limit := strings.ToLower(os.Getenv(isaOneDNN))
	for _, l := range isaLevels() {
		if l.here {
			e.ISA = l.name
		}
		if l.name == limit || l.name == "avx512_core" && e.Precision != "bf16" {
			return
		}
	}
}

// UseISA limits the libraries of this process to the ISA level of a run, unless the user has set their variables. The libraries must
// not have started yet. A worker whose processor lacks the level is refused when it joins the run.
func UseISA(level string) error {
	for _, l := range isaLevels() {
		if l.name != level || !l.here {
			continue
		}
		for variable, value := range map[string]string{isaOneDNN: strings.ToUpper(l.name), isaOpenBLAS: l.processor} {
			if os.Getenv(variable) != "" {
				continue
			}
			if err := os.Setenv(variable, value); err != nil {
				return err
			}
		}
	}
	return nil
}

// UseISAInProgram is UseISA for a run inside another program, which may have started the libraries already. If oneDNN then computes at
// another level, UseISAInProgram refuses the run, and leaves the environment as it was.
func UseISAInProgram(r *recipe.Recipe, level string) error {
	// own is the level that a new run would get here. Nothing needs limiting for that level, or can be for one that this machine lacks.
	own := recipe.Engine{ISA: "auto", Precision: r.Engine.Precision}
	FixISA(&own)
	if level == own.ISA || !slices.ContainsFunc(isaLevels(), func(l isaLevel) bool { return l.name == level && l.here }) {
		return nil
	}
	before := map[string]string{isaOneDNN: os.Getenv(isaOneDNN), isaOpenBLAS: os.Getenv(isaOpenBLAS)}
	if err := UseISA(level); err != nil || !mayTakeOneDNN(r, "") {
		return err
	}
	// onednn.ISA starts the library if it has not started, and then finds the variables that UseISA has set.
	started := onednn.ISA()
	sameInF32 := own.Precision != "bf16" && strings.HasPrefix(started, "avx512") && strings.HasPrefix(level, "avx512")
	if started == "" || started == level || sameInF32 {
		return nil
	}
	err := fmt.Errorf("the run computes with the instruction set %s, but this process already uses %s; start the program with %s=%s, "+
		"or train the run in a process of its own", level, started, isaOneDNN, strings.ToUpper(level))
	for variable, value := range before {
		if value == "" {
			err = errors.Join(err, os.Unsetenv(variable))
		}
	}
	return usererror.Mark(err)
}
