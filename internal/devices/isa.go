package devices

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"strings"

	"golang.org/x/sys/cpu"

	"github.com/metrixml/metrix/internal/engine/gorgonia"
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

// isaLevel is one ISA level, with the names by which the two libraries know it. A recipe's engine.isa uses oneDNN's name.
type isaLevel struct {
	name      string // oneDNN's name for the level, in lower case
	processor string // OpenBLAS's name for a processor that has the level
	supported bool   // this machine has the level
}

// variables returns the environment variables that limit the libraries to the level, with their values.
func (l isaLevel) variables() map[string]string {
	return map[string]string{isaOneDNN: strings.ToUpper(l.name), isaOpenBLAS: l.processor}
}

// isaLevels are the levels of x86 processors, the lowest first.
func isaLevels() []isaLevel {
	x := &cpu.X86
	avx512 := x.HasAVX512F && x.HasAVX512BW && x.HasAVX512VL && x.HasAVX512DQ
	return []isaLevel{
		{"sse41", "Nehalem", x.HasSSE41},
		{"avx2", "Haswell", x.HasAVX2 && x.HasFMA},
		{"avx512_core", "SkylakeX", avx512},
		{"avx512_core_bf16", "SkylakeX", avx512 && x.HasAVX512BF16},
		{"avx512_core_amx", "SkylakeX", avx512 && x.HasAVX512BF16 && x.HasAMXTile && x.HasAMXBF16},
	}
}

// supportedLevel returns the level with a name, if this machine has it.
func supportedLevel(name string) (isaLevel, bool) {
	for _, l := range isaLevels() {
		if l.name == name && l.supported {
			return l, true
		}
	}
	return isaLevel{}, false
}

// highestISA returns the highest level that this machine has and that a precision uses, up to the level named limit.
// An empty or unknown limit limits nothing.
// It returns auto on processors other than x86.
func highestISA(precision, limit string) string {
	highest := "auto"
	if runtime.GOARCH != "amd64" {
		return highest
	}
	for _, l := range isaLevels() {
		if l.supported {
			highest = l.name
		}
		// The levels above avx512_core add only instructions for bf16.
		sufficesForPrecision := l.name == "avx512_core" && precision != "bf16"
		if l.name == limit || sufficesForPrecision {
			break
		}
	}
	return highest
}

// newRunISA returns the level that a new run gets in this process. The limit for oneDNN in the environment also limits the run.
func newRunISA(precision string) string {
	return highestISA(precision, strings.ToLower(os.Getenv(isaOneDNN)))
}

// FixISA replaces engine.isa auto, in the recipe of a new run, by the highest level that this machine has and that
// the precision uses. On processors other than x86, auto stays.
func FixISA(e *recipe.Engine) {
	if e.ISA == "auto" {
		e.ISA = newRunISA(e.Precision)
	}
}

// UseISA limits the libraries of this process to the ISA level of a run, unless the user has set their variables. The libraries must
// not have started yet. UseISA does nothing for auto, or if the processor lacks the level. Such a worker is refused when it joins the run,
// and a run that begins on it takes another level (SettleISA).
func UseISA(name string) error {
	level, supported := supportedLevel(name)
	if !supported {
		return nil
	}
	for variable, value := range level.variables() {
		if os.Getenv(variable) != "" {
			continue
		}
		if err := os.Setenv(variable, value); err != nil {
			return err
		}
	}
	return nil
}

// UseISAInProgram is UseISA for a run inside another program, which may have started the libraries already. levelName is the run's
// level, or auto. For a resumed run it is the stored level, and so may differ from r's engine.isa.
// If a library then computes at another level, UseISAInProgram refuses the run, and leaves the environment as it was.
func UseISAInProgram(r *recipe.Recipe, levelName string) error {
	precision := r.Engine.Precision
	defaultLevelName := newRunISA(precision)
	if levelName == "auto" {
		levelName = defaultLevelName
	}
	level, supported := supportedLevel(levelName)
	// The libraries need no limit if the run has the level that they choose by themselves, and the environment does not lower it.
	needsNoLimit := levelName == defaultLevelName && levelName == highestISA(precision, "")
	// A run on GPUs uses neither library, so it must not limit the program's later runs.
	if !supported || needsNoLimit || IsGPU(r.Engine.Name) {
		return nil
	}
	var addedVariables []string // the variables that UseISA will set, and that a refusal must unset
	for variable := range level.variables() {
		if os.Getenv(variable) == "" {
			addedVariables = append(addedVariables, variable)
		}
	}
	if err := UseISA(levelName); err != nil {
		return err
	}
	isaInUse := otherISAInUse(r, level)
	if isaInUse == "" {
		return nil
	}
	err := fmt.Errorf("the run computes with the instruction set %s, but this process already uses %s; start the program with %s=%s and %s=%s, "+
		"or train the run in a process of its own", levelName, isaInUse, isaOneDNN, strings.ToUpper(levelName), isaOpenBLAS, level.processor)
	for _, variable := range addedVariables {
		err = errors.Join(err, os.Unsetenv(variable))
	}
	return usererror.Mark(err) // The user must fix this error.
}

// otherISAInUse returns the instruction set of a library that does not keep to a run's level, or "". It starts the libraries that it
// asks, which then read the variables that UseISA has set.
func otherISAInUse(r *recipe.Recipe, level isaLevel) string {
	// oneDNN is asked whatever the run's engine, because later runs take their level from its variable.
	ofOneDNN := onednn.ISA() // "" without oneDNN
	// The levels of AVX-512 differ only in bf16, so any of them will do for another precision.
	differsOnlyInBF16 := r.Engine.Precision != "bf16" && strings.HasPrefix(ofOneDNN, "avx512") && strings.HasPrefix(level.name, "avx512")
	if ofOneDNN != "" && ofOneDNN != level.name && !differsOnlyInBF16 {
		return ofOneDNN
	}
	// Expected names the engine that the recipe will get. Only gorgonia computes with OpenBLAS.
	if Expected(r) != "gorgonia" {
		return ""
	}
	// The engine's description names the processor whose kernels OpenBLAS has chosen. KernelsOf parses it, and gives "" without OpenBLAS.
	ofOpenBLAS := gorgonia.KernelsOf(gorgonia.New().Description()).ISA
	if ofOpenBLAS != "" && !strings.EqualFold(ofOpenBLAS, level.processor) {
		return "OpenBLAS's kernels for " + ofOpenBLAS
	}
	return ""
}
