// Package runspec creates or joins a run in the coordinators, and makes sure that all its processes agree on the recipe.
package runspec

import (
	"context"
	"errors"
	"fmt"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/devices"
	"github.com/metrixml/metrix/recipe"
	"github.com/metrixml/metrix/run"
)

// AsBegun resolves this process's recipe again, now taking the values with which the run began in place of today's defaults.
// begun is the recipe that the coordinators have for the run.
type AsBegun func(begun *recipe.Recipe) (*recipe.Recipe, error)

// Join creates the run that spec names with the recipe r, or checks that the existing run has the same recipe. If the recipes
// differ, it calls resolveAgain, unless that is nil, and overwrites *r if the result matches the run's recipe. If they still
// differ, it replaces the existing run, provided that nobody has trained it (retake).
func Join(ctx context.Context, client *api.Client, r *recipe.Recipe, spec api.Spec, resolveAgain AsBegun) error {
	err := CreateRun(ctx, client, r, spec)
	if errors.Is(err, api.ErrConflict) && resolveAgain != nil { // the defaults may have changed since the run began
		if same := asBegun(ctx, client, spec.Run, resolveAgain); same != nil {
			*r = *same
			err = CreateRun(ctx, client, r, spec)
		}
	}
	if errors.Is(err, api.ErrConflict) {
		err = retake(ctx, client, r, spec, err)
	}
	if errors.Is(err, api.ErrConflict) {
		err = fmt.Errorf("%w (--set name=NAME names another run)", err)
	}
	if errors.Is(err, api.ErrConflict) || errors.Is(err, api.ErrInvalid) {
		err = cli.Usage(err)
	}
	if err != nil {
		return fmt.Errorf("creating run %s: %w", spec.Run, err)
	}
	return nil
}

// CreateRun creates the run that spec names, or accepts an existing run with the same recipe. It then gives r the instruction set
// (engine.isa) that is fixed for the run.
func CreateRun(ctx context.Context, client *api.Client, r *recipe.Recipe, spec api.Spec) error {
	// The first process to create the run decides the instruction set: FixISA turns auto into this machine's, and the others adopt it below.
	devices.FixISA(&r.Engine)
	spec.Recipe, spec.Hash, spec.Shards = r.Canonical(), r.Hash(), r.Batch.Shards
	if err := client.Create(ctx, spec); err != nil {
		return err
	}
	fixed, _, err := Describe(ctx, client, spec.Run)
	if err == nil {
		r.Engine.ISA = fixed.Engine.ISA
	}
	return err
}

// Describe asks the coordinator for the recipe that a run was created with.
func Describe(ctx context.Context, client *api.Client, id run.ID) (*recipe.Recipe, run.ID, error) {
	spec, err := client.Describe(ctx, id)
	if err != nil {
		return nil, "", fmt.Errorf("asking for run %s: %w", id, err)
	}
	r, err := recipe.Parse("recipe of run "+string(id), spec.Recipe, nil)
	return r, spec.Run, cli.Usage(err)
}

// asBegun returns the recipe with the values of the coordinators' run, or nil if that is another run.
func asBegun(ctx context.Context, client *api.Client, id run.ID, resolveAgain AsBegun) *recipe.Recipe {
	begun, _, err := Describe(ctx, client, id)
	if err != nil {
		return nil
	}
	r, err := resolveAgain(begun)
	if err != nil || r.Hash() != begun.Hash() {
		return nil
	}
	return r
}

// retake reuses the name of a run that has another recipe, if nobody has trained that run. Usually it belongs to a Job that failed
// because its recipe was wrong. Otherwise retake returns the conflict.
func retake(ctx context.Context, client *api.Client, r *recipe.Recipe, spec api.Spec, conflict error) error {
	s, err := client.Status(ctx)
	if err != nil {
		return err
	}
	for i := range s.Runs {
		old := &s.Runs[i]
		if old.Run != spec.Run || len(old.Members) > 0 || old.Step > 0 || old.Checkpoint != nil || old.Last != nil {
			continue
		}
		if old.Hash != r.Hash() { // else another worker of this Job was quicker
			if err := client.Remove(ctx, spec.Run, "another recipe takes its name"); err != nil && !errors.Is(err, api.ErrUnknownRun) {
				return err
			}
		}
		return CreateRun(ctx, client, r, spec)
	}
	return conflict
}

// StillOurs makes sure, when a worker is ready to join, that the run has not been retaken meanwhile.
func StillOurs(ctx context.Context, client *api.Client, id run.ID, r *recipe.Recipe) error {
	spec, err := client.Describe(ctx, id)
	if err == nil && spec.Hash != r.Hash() {
		err = cli.Usage(fmt.Errorf("run %s was begun with another recipe while this worker got ready; give one of them another name", id))
	}
	return err
}
