package launch

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/recipe"
)

// AsBegun gives the recipe at path, of a run that goes on, what it does not say as it was in the recipe old with which the run
// began, and the network from which that was. Another one that is named on the command line stays, and is refused later.
func AsBegun(r, old *recipe.Recipe, path string, set []string) {
	if begun, err := recipe.LoadFor(old, path, set...); err == nil {
		begun.Workers = r.Workers
		*r = *begun
	}
	other := slices.ContainsFunc(set, func(s string) bool { return strings.HasPrefix(s, "model.pretrained=") }) &&
		!strings.HasPrefix(old.Model.Pretrained, r.Model.Pretrained) // which may lack the commit or the step
	if old.Model.Parent != "" && !other {
		r.Model.Pretrained, r.Model.Parent = old.Model.Pretrained, old.Model.Parent
	}
}

// replace readies a run that is resumed for its recipe, if the run began with another: the coordinator takes the
// new one, with the processor instructions of the old one, and the result of the shorter run is void.
func (t *Run) replace(ctx context.Context, client *api.Client, spec *api.Spec) error {
	old, err := rundir.Begun(t.Out)
	if old == nil || old.Hash() == t.Recipe.Hash() {
		return err
	}
	if t.Recipe.Engine.ISA == "auto" {
		t.Recipe.Engine.ISA = old.Engine.ISA
	}
	spec.Replaces = old.Hash()
	s, err := client.Status(ctx)
	if err != nil {
		return err
	}
	for _, run := range s.Runs {
		for _, m := range run.Members { // killed with the process that began the run, or this one could not be here
			if err := client.Leave(ctx, run.Run, m.Worker, ""); err != nil && !errors.Is(err, api.ErrRunOver) {
				return err
			}
		}
	}
	return t.Stored.RemoveResult(ctx, t.Out)
}
