package launch

import (
	"context"
	"errors"
	"slices"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/cluster/runspec"
	"github.com/metrixml/metrix/internal/devices"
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
	return s.Runs[i].Hash, dismissMembers(ctx, client, &s.Runs[i])
}

// dismissMembers removes the members of a run. They died with the process that began the run, or this process could not run.
func dismissMembers(ctx context.Context, client *api.Client, s *api.RunStatus) error {
	for _, m := range s.Members {
		if err := client.Leave(ctx, s.Run, m.Worker, ""); err != nil && !errors.Is(err, api.ErrRunOver) {
			return err
		}
	}
	return nil
}

// forgetOtherISA makes the coordinator forget a run without a checkpoint that is to begin again with another instruction set.
// The coordinator would otherwise impose its own (runspec.CreateRun).
func (t *Run) forgetOtherISA(ctx context.Context, c *Cluster) error {
	status, err := c.Client.Status(ctx)
	i := slices.IndexFunc(status.Runs, func(r api.RunStatus) bool { return r.Run == t.ID })
	if i < 0 {
		return err
	}
	s := &status.Runs[i]
	hasTrained := s.Checkpoint != nil && s.Checkpoint.Step > 0 || s.Phase == api.Finished
	if hasTrained || c.Inherits(t.ID) {
		return nil
	}
	begun, _, err := runspec.Describe(ctx, c.Client, t.ID)
	wanted := t.Recipe.Engine
	devices.FixISA(&wanted)
	if err != nil || begun.Engine.ISA == wanted.ISA {
		return err
	}
	if err := dismissMembers(ctx, c.Client, s); err != nil {
		return err
	}
	return c.Client.Remove(ctx, t.ID, "it begins again with another instruction set")
}
