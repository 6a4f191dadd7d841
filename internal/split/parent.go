package split

import (
	"errors"

	"github.com/metrixml/metrix/checkpoint"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/recipe"
)

// Parent is the run from which another one starts, as it was tested: before its refit.
type Parent struct {
	Manifest checkpoint.Manifest
	Recipe   *recipe.Recipe
	Record   *Record // nil in checkpoints of the first releases
}

// FindParent returns the run that --from or model.pretrained names, or nil if that is no run.
func FindParent(name string) (p *Parent, err error) {
	if name == "" {
		return nil, nil
	}
	path, m, r, err := rundir.Checkpoint(rundir.BeforeRefit(name))
	if errors.Is(err, bucket.ErrAway) || errors.Is(err, bucket.ErrRefused) {
		return nil, err
	} else if err != nil { // a published model, or loading it says what is wrong
		return nil, nil
	}
	record, err := readRecord(path, m)
	return &Parent{m, r, record}, err
}

// Start returns the model from which a run starts, and which of its earlier heads: with an inherited split, one that has seen neither the
// validation nor the test images.
func Start(r *recipe.Recipe, plan *Plan, holdsOut bool) (m recipe.Model, head string) {
	switch m = r.Model; {
	case plan != nil && plan.Inherited:
		if tested := rundir.BeforeRefit(m.Pretrained); tested != m.Pretrained {
			m.Pretrained, m.Parent = tested, ""
		}
		return m, HeadBeforeValidation
	case holdsOut:
		return m, HeadBeforeRefit
	}
	return m, ""
}
