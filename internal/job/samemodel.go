package job

import (
	"context"
	"errors"
	"fmt"
	"path"
	"strings"

	"github.com/metrixml/metrix/checkpoint"
	"github.com/metrixml/metrix/internal/facts"
	"github.com/metrixml/metrix/internal/networks/pretrained"
	"github.com/metrixml/metrix/internal/networks/trained"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/split"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/usertext"
	"github.com/metrixml/metrix/recipe"
)

// initialModel tells whether the model that a command names is the one from which a run began. It still is if it has moved, if its own
// run has trained on, or if it is gone.
type initialModel struct {
	ctx    context.Context
	begun  *recipe.Recipe
	parent *split.Parent // nil if the run has not recorded one

	found   *facts.Model[recipe.Recipe] // nil until describe has recognised the model
	exact   bool                        // found has the weights from which the run began
	missing bool                        // no files are left, so found is made of the run's recipe
}

// otherModel is the error of a command that names another initial model than the run's.
type otherModel struct{ text string }

func (e otherModel) Error() string { return e.text }

// describe is facts.All.Model.
func (m *initialModel) describe(name string) (_ *facts.Model[recipe.Recipe], err error) {
	own := m.begun.Model.Pretrained
	switch {
	case m.found != nil:
	case own == "":
		err = otherModel{fmt.Sprintf("it began from random weights, not from %s", usertext.Line(name))}
	case namesModel(name, own):
		err = m.findInPlace(name)
	default:
		err = m.findMoved(name)
	}
	return m.found, err
}

// describeAsTrainedFromScratch is describe if a model that is gone had no pretrained backbone, which gives a run other defaults.
func (m *initialModel) describeAsTrainedFromScratch(name string) (*facts.Model[recipe.Recipe], error) {
	found, err := m.describe(name)
	if err != nil || !m.missing {
		return found, err
	}
	other := *found
	other.Recipe = new(*found.Recipe)
	other.Recipe.Model.Pretrained = ""
	return &other, nil
}

// findInPlace looks at a model whose name stands for the run's.
func (m *initialModel) findInPlace(name string) error {
	own := m.begun.Model.Pretrained
	replaced := otherModel{fmt.Sprintf("it began from other weights than %s has now", usertext.Line(name))}
	recognised, err := m.recognisesParent(name, replaced)
	if err != nil {
		return err
	}
	original, err := m.open(own)
	switch {
	case err != nil:
		return err
	case original != nil && (onHub(own) || m.hasWeights(original)):
		return m.accept(original, true)
	case original != nil && !recognised && (!original.Checkpoint || rundir.RunOf(own) != ""): // such a name has no later steps
		return replaced
	}
	now, err := m.open(name)
	switch {
	case err != nil:
		return err
	case now == nil:
		m.missing = true
		return m.accept(&facts.Model[recipe.Recipe]{Name: own, Recipe: m.begun, Checkpoint: true}, false)
	case !recognised && isEarlierStep(now.Name, own):
		return replaced
	}
	return m.accept(now, false)
}

// recognisesParent reports whether the run of a name is the recorded parent, and returns replaced if it is another. It does neither if
// there is no record, or no run.
func (m *initialModel) recognisesParent(name string, replaced otherModel) (bool, error) {
	if m.parent == nil {
		return false, nil
	}
	now, err := trained.FindParent(name)
	if now == nil {
		return false, err
	}
	same, err := m.parent.MayBecome(m.ctx, now.Address(), now.Manifest)
	if same || err != nil {
		return same, err
	}
	model, err := m.open(name)
	if err != nil || model != nil && m.hasWeights(model) { // a refit may be all that is left of its run
		return false, err
	}
	return false, replaced
}

// identityOf takes what trained.FindParent has returned.
func identityOf(ctx context.Context, run *trained.Network) *split.Parent {
	if run == nil {
		return nil
	}
	return split.NewParent(ctx, run.Address(), run.Manifest)
}

// findMoved looks for the run's initial weights under another name, which may be a run that has trained on.
func (m *initialModel) findMoved(name string) error {
	own := m.begun.Model.Pretrained
	places := []string{name}
	if run := rundir.RunOf(own); run != "" {
		places = append(places, strings.TrimSuffix(name, "/")+strings.TrimPrefix(rundir.Absolute(own), run))
	}
	for _, place := range places {
		if onHub(place) || m.begun.Model.Parent == "" { // nothing is downloaded to compare it
			continue
		}
		found, err := m.open(place)
		if err != nil {
			return err
		}
		if found != nil && m.hasWeights(found) {
			return m.accept(found, true)
		}
	}
	return otherModel{fmt.Sprintf("it began from %s, not from %s", usertext.Line(own), usertext.Line(name))}
}

// open describes a model, or returns nil if it cannot be read. Only a bucket that fails is an error, since it may have the model.
func (m *initialModel) open(name string) (*facts.Model[recipe.Recipe], error) {
	if onHub(name) && name != m.begun.Model.Pretrained { // its newest commit would say no more
		return nil, nil
	}
	found, err := trained.Describe(m.ctx, name, nil)
	if errors.Is(err, bucket.ErrAway) || errors.Is(err, bucket.ErrRefused) {
		return nil, err
	}
	if err != nil {
		return nil, m.ctx.Err()
	}
	return found, nil
}

// hasWeights reports whether a model has the hash of the run's initial one. Runs of the first releases have none.
func (m *initialModel) hasWeights(model *facts.Model[recipe.Recipe]) bool {
	if m.begun.Model.Parent == "" {
		return true
	}
	hash, err := model.Hash()
	return err == nil && hash == m.begun.Model.Parent
}

// accept takes a description for that of the run's initial model, whose hash it gets.
func (m *initialModel) accept(model *facts.Model[recipe.Recipe], exact bool) error {
	m.found = new(*model)
	m.found.Hash = func() (string, error) { return m.begun.Model.Parent, nil }
	m.exact = exact
	return nil
}

func onHub(name string) bool { return pretrained.Shared(name) && !bucket.Is(name) }

// namesModel reports whether a name is a model's full name, perhaps without its commit or its place in a run.
func namesModel(name, full string) bool {
	if name == full || strings.HasPrefix(full, name+"@") {
		return true
	}
	name = strings.TrimSuffix(rundir.Absolute(name), "/")
	run := rundir.RunOf(full)
	full = rundir.Absolute(full)
	return name == full || run != "" && strings.HasPrefix(name, run) && strings.HasPrefix(full, name+"/")
}

// isEarlierStep reports whether a checkpoint precedes another one of its folder. Then that run has begun anew.
func isEarlierStep(now, then string) bool {
	nowStep, isStep := checkpoint.StepOf(path.Base(now))
	thenStep, _ := checkpoint.StepOf(path.Base(then))
	return isStep && nowStep < thenStep && path.Dir(rundir.Absolute(now)) == path.Dir(rundir.Absolute(then))
}
