package launch

import (
	"context"
	"errors"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/results/rundir"
)

// replace gives a run that is resumed the processor instructions with which it began. If it began with another recipe, the
// coordinator takes the new one, and the result of the shorter run is void.
func (t *Run) replace(ctx context.Context, client *api.Client, spec *api.Spec) error {
	old, err := rundir.Begun(t.Out)
	if old != nil && t.Recipe.Engine.ISA == "auto" {
		t.Recipe.Engine.ISA = old.Engine.ISA
	}
	if old == nil || old.Hash() == t.Recipe.Hash() {
		return err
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
