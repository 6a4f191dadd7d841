package devices

import (
	"fmt"

	"github.com/metrixml/metrix/internal/engine/cuda"
	"github.com/metrixml/metrix/recipe"
)

// Expected returns the name of the engine that workers on this machine will use for a recipe. It opens no GPU, and returns ""
// if the answer depends on opening one.
func Expected(r *recipe.Recipe) string {
	e, err := Of(r, "")
	switch {
	case err != nil:
		return ""
	case e.Name != "auto":
		return e.Name
	case OnGPU(r):
		return "xla"
	case cuda.Built || Accelerated():
		return ""
	}
	onCPU, _, err := Find(e, RankDevice)
	if err != nil {
		return ""
	}
	return onCPU.Name()
}

// Change returns a warning if auto selects another engine on this machine than the run of a resolved recipe used, and otherwise "".
func Change(r *recipe.Recipe) string {
	used := r.Engine.Used
	if used == "" || r.Engine.Name != "auto" {
		return ""
	}
	here := Expected(r)
	if here == "" || here == used {
		return ""
	}
	return fmt.Sprintf("engine.used is %q, but this machine takes %s, which rounds differently; the same model needs that engine (see metrix doctor and engine.name)", used, here)
}
