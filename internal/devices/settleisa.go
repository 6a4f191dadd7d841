package devices

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/metrixml/metrix/internal/engine/onednn"
	"github.com/metrixml/metrix/recipe"
)

// SettleISA is for a run that starts from its first step. If this machine's CPU would not compute at the recipe's engine.isa, it sets
// the level that auto would give, and returns a warning. name is as for FastBF16. SettleISA starts no library.
func SettleISA(r *recipe.Recipe, name string) (warning string) {
	stated, level := r.Engine.ISA, newRunISA(r.Engine.Precision)
	if stated == "auto" || stated == level {
		return ""
	}
	cause := whyNotISA(r, name)
	// A run in bf16 keeps its level on a machine that cannot compute it, so that the machine is refused and another can train the run.
	isRefused := r.Engine.Precision == "bf16" && (!strings.HasPrefix(level, "avx512") || CheckBF16(r, name) != nil)
	if cause == "" || isRefused {
		return ""
	}
	r.Engine.ISA = level
	return fmt.Sprintf("engine.isa is %s, but %s; a run that begins here has engine.isa=%s, and may round differently", stated, cause, level)
}

// whyNotISA says why UseISA cannot give the libraries the level that a recipe states. It returns "" if it can, and for an engine that
// ignores the level.
func whyNotISA(r *recipe.Recipe, name string) string {
	e, err := Of(r, name)
	mayUseOneDNN := mayTakeOneDNN(r, name)
	if err != nil || !mayUseOneDNN && e.Name != "gorgonia" {
		return ""
	}
	if _, supported := supportedLevel(e.ISA); !supported {
		return "this processor lacks it"
	}
	// oneDNN has further levels, which no recipe can record. "all" and "default" stand for the highest.
	limit := strings.ToLower(os.Getenv(isaOneDNN))
	namesLevel := limit == "all" || limit == "default" || slices.ContainsFunc(isaLevels(), func(l isaLevel) bool { return l.name == limit })
	if namesLevel && limit != e.ISA && mayUseOneDNN && onednn.Present() {
		return isaOneDNN + " overrides it"
	}
	return ""
}
