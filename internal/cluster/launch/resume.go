package launch

import (
	"context"
	"errors"
	"slices"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/results/rundir"
)

// replace prepares a resume. If the run began with another recipe, the coordinator is made to accept the new one, and the result
// of the earlier, shorter run is removed.
func (t *Run) replace(ctx context.Context, client *api.Client, spec *api.Spec) error {
	old, err := rundir.Begun(t.Out)
	if err != nil {
		return err
	}
	spec.Replaces, err = t.vacate(ctx, client)
	if err != nil || old == nil || len(t.Recipe.Changes(old)) == 0 {
		return err
	}
	return t.Stored.RemoveResult(ctx, t.Out)
}

// vacate removes the members of the run if the coordinator has the run with another recipe, and returns that recipe's hash. That recipe
// may differ from the output folder's: a command can be killed after it has told the coordinator, and before it has written its recipe.
func (t *Run) vacate(ctx context.Context, client *api.Client) (hash string, err error) {
	s, err := client.Status(ctx)
	i := slices.IndexFunc(s.Runs, func(r api.RunStatus) bool { return r.Run == t.ID && r.Hash != t.Recipe.Hash() })
	if i < 0 {
		return "", err
	}
	for _, m := range s.Runs[i].Members { // these died with the process that began the run, or this process could not run
		if err := client.Leave(ctx, t.ID, m.Worker, ""); err != nil && !errors.Is(err, api.ErrRunOver) {
			return "", err
		}
	}
	return s.Runs[i].Hash, nil
}
