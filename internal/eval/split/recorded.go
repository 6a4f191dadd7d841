package split

import (
	"context"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/results/splitfile"
	"github.com/metrixml/metrix/recipe"
)

// Recorded returns the plan that the run in an output folder has stored for a set. It is nil if there is none, or if the set has changed
// by more than added images.
func Recorded(ctx context.Context, out string, set *dataset.Set, r *recipe.Recipe) (*Plan, error) {
	stored, err := splitfile.Read(ctx, out)
	if stored == nil {
		return nil, err
	}
	own := stored.Own(set)
	if own == nil {
		return nil, nil
	}
	return loadPlan(stored, own, out, r)
}

// The methods of a Record find a run's split from its checkpoint alone. They return nil without an error if there is no such plan.

// Plan returns the recorded split of a set, which may have changed since. It is nil if the set is another one.
func (c *Record) Plan(ctx context.Context, set *dataset.Set, r *recipe.Recipe) (*Plan, error) {
	return c.planIf(ctx, set, r, func(*Plan) bool { return true })
}

// HeldOut returns the plan whose test images the run of a model drew from a set. It is nil if the set is another one, or has a given
// test split, or if the model was refitted on those images.
func (c *Record) HeldOut(ctx context.Context, set *dataset.Set, r *recipe.Recipe) (*Plan, error) {
	plan, err := c.planIf(ctx, set, r, func(p *Plan) bool { return !p.Given })
	if plan == nil {
		return nil, err
	}
	// Queries that only the run's initial model was fitted on show no refit. The caller leaves them out, as the run did.
	queries := pick(plan.Sums, plan.Test.Queries)
	if wasRefitted := c.Seen.Among(queries) > c.Before.Among(queries); wasRefitted {
		return nil, nil
	}
	return plan, nil
}

// planIf is like Plan, but first asks wanted about the plan that follows from the set's index. It hashes no file unless that is wanted.
func (c *Record) planIf(ctx context.Context, set *dataset.Set, r *recipe.Recipe, wanted func(*Plan) bool) (*Plan, error) {
	if c == nil || len(c.images) == 0 {
		return nil, nil
	}
	plan, err := New(set, r)
	if err != nil || !wanted(plan) { // Images that cannot be split can still be scored.
		return nil, nil
	}
	sums, err := Hash(ctx, set)
	if err != nil {
		return nil, err
	}
	// Apply marks the plan as Inherited only if the recorded split fits it.
	plan, err = c.Apply(plan.WithSums(sums), r)
	if err != nil || !plan.Inherited {
		return nil, nil
	}
	return plan, nil
}
