package devices

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/metrixml/metrix/internal/engine/onednn"
	"github.com/metrixml/metrix/internal/message/usererror"
	"github.com/metrixml/metrix/recipe"
)

// FastBF16 reports whether this machine would compute a recipe with onednn at the level avx512_core_bf16, where bf16 is faster than f32.
// A name that is not empty overrides engine.name. FastBF16 starts no library, so UseISA can still be called after it.
func FastBF16(r *recipe.Recipe, name string) bool {
	level := isaForBF16()
	atLevel := level == isaBF16 || level == isaAMX && r.Engine.ISA == isaBF16
	limit := strings.ToLower(os.Getenv(isaOneDNN)) // oneDNN has more levels than FixISA knows.
	allowed := slices.Contains([]string{"", "all", isaBF16, isaAMX}, limit)
	return atLevel && allowed && mayTakeOneDNN(r, name) && onednn.Present()
}

// mayTakeOneDNN reports whether onednn is the first engine that this machine could use for a recipe.
func mayTakeOneDNN(r *recipe.Recipe, name string) bool {
	e, err := Of(r, name)
	return err == nil && (e.Name == "onednn" || e.Name == "auto" && (!CanUseGPUs() || Visible() == 0))
}

// UseDefaultPrecision is for a pretrained model that has no run. It sets the precision that a new run of the model would have on
// this machine's CPU.
func UseDefaultPrecision(r *recipe.Recipe, name string) {
	if r.PrefersBF16OnCPUs() && FastBF16(r, name) {
		UsePrecision(&r.Engine, "bf16")
	}
}

// NoBF16 is the error of a machine that lacks the instructions with which a run multiplies in bf16.
type NoBF16 struct {
	Level string // the highest instruction set that the machine has
}

func (e *NoBF16) Error() string {
	return fmt.Sprintf("the run computes in bf16 with the instruction set %s, and this machine has only %s. "+
		"Use machines with avx512_bf16 (metrix job --node-selector), or start a new run with --set engine.isa=%[2]s --set engine.precision=f32. "+
		"A new run with --from keeps what this one has learned", isaBF16, e.Level)
}

// CheckBF16 refuses a run in bf16 that this machine's CPU cannot compute. The error is a *NoBF16 if the run was begun with avx512_bf16,
// and a user error if its engine.isa has no bf16. name is as for FastBF16.
func CheckBF16(r *recipe.Recipe, name string) error {
	e, level := r.Engine, isaForBF16()
	forCPUs := e.Used == "" || e.Used == "onednn"
	if e.Precision != "bf16" || !forCPUs || !mayTakeOneDNN(r, name) {
		return nil
	}
	// bf16 may be meant for GPUs, even in the recipe of a run on CPUs. Opening their engine then succeeds, or says what they lack.
	onlyCPUs := cmp.Or(name, e.Name) == "onednn" || !CanUseGPUs() && Visible() == 0
	if e.Used == "onednn" && onlyCPUs && (e.ISA == "sse41" || e.ISA == "avx2") {
		return usererror.Mark(fmt.Errorf("engine.precision is bf16, which engine.isa=%s does not have. "+
			"Use --set engine.isa=auto on a machine with avx512_bf16, or start a new run with --set engine.precision=f32. "+
			"A new run with --from keeps what this one has learned", e.ISA))
	}
	// A run with the paired kernels multiplies with the bf16 instructions themselves. level is "auto" on processors other than x86.
	needs := e.ISA == isaBF16 && e.Kernels == pairedKernels
	if needs && level != isaBF16 && level != isaAMX && level != "auto" {
		return &NoBF16{level}
	}
	return nil
}
