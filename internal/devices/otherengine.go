package devices

import (
	"fmt"
	"slices"
	"strings"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/gorgonia"
	"github.com/metrixml/metrix/internal/engine/onednn"
	"github.com/metrixml/metrix/internal/engine/xla"
)

// kernelParsers has, for each environment variable that selects a CPU library's instruction set, the function that reads the library
// and the instruction set from an engine's description. That is the text by which a checkpoint records the engine that computed it.
var kernelParsers = map[string]func(description string) engine.Kernels{isaOpenBLAS: gorgonia.KernelsOf, isaOneDNN: onednn.KernelsOf}

// IsEarlierXLA reports whether an earlier revision of the engine xla has computed a checkpoint with this description.
func IsEarlierXLA(description string) bool { return xla.IsEarlier(description) }

// RoundsAs reports whether an engine may continue a run in a precision, given the description of the engine that computed it.
func RoundsAs(e engine.Engine, stored, precision string) bool {
	want := withRoundingLevel(stored, precision)
	return slices.ContainsFunc(engine.Descriptions(e), func(own string) bool { return withRoundingLevel(own, precision) == want })
}

// withRoundingLevel replaces the instruction set in the description of a CPU engine by its roundingLevel.
func withRoundingLevel(description, precision string) string {
	for _, parse := range kernelParsers {
		if name := parse(description).ISA; name != "" {
			return strings.Replace(description, " "+name, " "+roundingLevel(name, precision), 1)
		}
	}
	return description
}

// roundingLevel returns the level that stands for a library's name of an instruction set. A library without a limit may name a variant
// of the run's level, as within another program (UseISAInProgram).
func roundingLevel(name, precision string) string {
	switch {
	case name == "Haswell", name == "Zen":
		return "avx2"
	// The levels of AVX-512 differ only in bf16.
	case name == "SkylakeX", name == "Cooperlake", name == "SapphireRapids", strings.HasPrefix(name, "avx512") && precision != "bf16":
		return "avx512_core"
	}
	return name
}

// Remedy tells the user how to get the engine with the description want on this machine, which now has got. It returns "" if that
// needs other hardware.
func Remedy(got, want string) string {
	own, needed := engine.ParseDescription(got).Name, engine.ParseDescription(want).Name
	if needed != "" && own != needed {
		return remedyForEngine(own, needed)
	}
	for variable, parse := range kernelParsers {
		here, there := parse(got), parse(want)
		switch {
		case here.Library != there.Library:
			return "Install the library that the run's engine names"
		case here.ISA != there.ISA && !lacksKernels(there.ISA):
			value := there.ISA
			if variable == isaOneDNN {
				value = strings.ToUpper(value)
			}
			return fmt.Sprintf("The variable %s selects these kernels; to continue, set %[1]s=%s", variable, value)
		}
	}
	return ""
}

// remedyForEngine is Remedy for the case that engine.name auto selects another engine here than the run used. Since auto selects the
// fastest engine that it finds, the remedy is to hide the faster ones.
func remedyForEngine(own, needed string) string {
	var hide []string
	if (own == "xla" || own == "cuda") && (needed == "onednn" || needed == "gorgonia") {
		hide = append(hide, "CUDA_VISIBLE_DEVICES=-1")
	}
	if needed == "gorgonia" {
		hide = append(hide, "METRIX_ONEDNN_SHIM=/dev/null")
	}
	if hide == nil {
		return fmt.Sprintf("The run needs the engine %s; `metrix doctor` says what this machine lacks for it", needed)
	}
	return fmt.Sprintf("The run needs the engine %s, and this machine has a faster one; to continue, set %s", needed, strings.Join(hide, " and "))
}

// lacksKernels reports whether this processor is known to lack an ISA level, given by oneDNN's or OpenBLAS's name.
func lacksKernels(name string) bool {
	levels := isaLevels()
	at := slices.IndexFunc(levels, func(l isaLevel) bool { return l.name == name || l.processor == name })
	return at >= 0 && !levels[at].supported
}
