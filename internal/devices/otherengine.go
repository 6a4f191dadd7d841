package devices

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// kernelsInDescriptions find the instruction set in the description of an engine, by the variable that selects it.
var kernelsInDescriptions = map[string]*regexp.Regexp{
	isaOpenBLAS: regexp.MustCompile(`^(gorgonia: .* OpenBLAS \S+ for )(\w+)()$`),
	isaOneDNN:   regexp.MustCompile(`^(onednn: .* oneDNN \S+, )(\w+)(,.*)$`),
}

// Remedy says how this machine gets the engine with the description want, in place of got. It is empty if that takes other hardware.
func Remedy(got, want string) string {
	own, _, _ := strings.Cut(got, ":")
	if needed, _, isNamed := strings.Cut(want, ":"); isNamed && own != needed {
		return remedyForEngine(own, needed)
	}
	for variable, pattern := range kernelsInDescriptions {
		here, there := pattern.FindStringSubmatch(got), pattern.FindStringSubmatch(want)
		switch {
		case here == nil && there == nil:
		case here == nil || there == nil || here[1] != there[1]:
			return "Install the library that the run's engine names"
		case here[2] != there[2] && !lacksKernels(there[2]):
			value := there[2]
			if variable == isaOneDNN {
				value = strings.ToUpper(value)
			}
			return fmt.Sprintf("The variable %s selects these kernels; to continue, set %[1]s=%s", variable, value)
		}
	}
	return ""
}

// remedyForEngine is Remedy if engine.name auto takes another engine here than for the run. It takes the fastest that it finds.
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

// lacksKernels reports whether this processor is known to lack a level, which has oneDNN's or OpenBLAS's name.
func lacksKernels(name string) bool {
	levels := isaLevels()
	at := slices.IndexFunc(levels, func(l isaLevel) bool { return l.name == name || l.processor == name })
	return at >= 0 && !levels[at].here
}
