package job

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"path/filepath"
	"strings"

	"github.com/metrixml/metrix/internal/eval/split"
	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/internal/models/pretrained"
	"github.com/metrixml/metrix/internal/models/trained"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/internal/storage/vfs"
	"github.com/metrixml/metrix/recipe"
)

// initialModel decides whether the model that a command names is the one from which a run began. It counts as the same model if it has
// moved, if its own run (the parent) has trained further, or if it has been deleted. Another part of the parent, such as a later
// checkpoint that is named explicitly, is a different model.
//
// A model's full name includes its commit on the Hub or its checkpoint's step. The run's recipe stores it in model.pretrained, and the
// hash of the weights in model.parent.
//
// In this file, name is what the command says, such as runs/a, and storedName is that full name, such as
// runs/a/checkpoints/step-00000010. original is the model at storedName, and current is the model that name stands for now. A part of a run
// is the rest of such a name after the run's folder (rundir.PartOf). Each method whose name begins with find returns nil once it has
// recorded the model with accept, an otherModel error for a different model, and any other error if it cannot tell.
//
// A recipe.ModelFacts describes a model. Its Name is the full name, Hash computes the hash of its weights, Recipe is the recipe that has
// trained it, and Checkpoint says that it is a run's own files and no export. rundir.RunOf returns the run's folder of a full name, or ""
// if it lies in none. trained.FindParent opens a name as a run, with its model from before the refit, and returns nil if it is no run.
type initialModel struct {
	ctx    context.Context
	begun  *recipe.Recipe // the stored recipe of the run that is resumed
	parent *split.Parent  // identifies the parent as it was when the run began, even after further training; nil if it was not recorded

	found             *recipe.ModelFacts // nil until describe has recognised the model
	hasInitialWeights bool               // found has the weights from which the run began
	isDeleted         bool               // the model's files are gone, so found is built from the run's recipe
}

// otherModel is the error of a command that names another initial model than the run's.
type otherModel struct{ text string }

func (e otherModel) Error() string { return e.text }

// describe returns the facts of the named model if that counts as the run's initial model, and otherwise an otherModel error. The
// recipe resolver calls it as recipe.Facts.Model.
func (m *initialModel) describe(name string) (_ *recipe.ModelFacts, err error) {
	if m.found != nil { // An earlier call has recognised the model.
		return m.found, nil
	}
	storedName := m.begun.Model.Pretrained
	switch {
	case storedName == "":
		err = otherModel{fmt.Sprintf("it began from random weights, not from %s", usertext.Line(name))}
	// The command names another part of a run than the command that began this run did, so only the same weights will do.
	// Named is the part that the first command has named, or is empty if that is unknown.
	case m.parent != nil && m.parent.Named != "" && m.parent.Named != namedPart(name):
		err = m.findExact(name)
	case namesModel(name, storedName): // The name refers to the location from which the run began.
		err = m.findInPlace(name)
	default:
		err = m.findMoved(name)
	}
	return m.found, err
}

// describeAsTrainedFromScratch is like describe, but assumes that a deleted model had no pretrained backbone. That gives a run
// other defaults. The recipe of a deleted model is unknown, so findInPlace substitutes the run's own, which always names one.
func (m *initialModel) describeAsTrainedFromScratch(name string) (*recipe.ModelFacts, error) {
	found, err := m.describe(name)
	if err != nil || !m.isDeleted {
		return found, err
	}
	other := *found
	other.Recipe = new(*found.Recipe)
	other.Recipe.Model.Pretrained = ""
	return &other, nil
}

// findInPlace looks for the initial model when name refers to the location that the run has stored.
func (m *initialModel) findInPlace(name string) error {
	storedName := m.begun.Model.Pretrained
	errReplaced := otherModel{fmt.Sprintf("it began from other weights than %s has now", usertext.Line(name))}
	isParent, err := m.recognisesParent(name, errReplaced)
	if err != nil {
		return err
	}
	original, err := m.open(storedName)
	if err != nil {
		return err
	}
	if original != nil {
		// The stored full name still has the initial weights, as a commit on the Hub always does.
		if onHub(storedName) || m.hasWeights(original) {
			return m.accept(original, initialWeights)
		}
		// It has other weights. Only a checkpoint outside a run's folder can have later steps under the same name.
		mayHaveLaterSteps := original.Checkpoint && rundir.RunOf(storedName) == ""
		if !isParent && !mayHaveLaterSteps {
			return errReplaced
		}
	}
	// The initial weights are gone, so the model that name stands for now decides. If there is none, it counts as deleted. Otherwise it
	// is taken for a later state of the initial model, unless it is an earlier step of a run that is not the recorded parent.
	current, err := m.open(name)
	switch {
	case err != nil:
		return err
	case current == nil:
		m.isDeleted = true
		// The run's own recipe stands in for that of the deleted model.
		return m.accept(&recipe.ModelFacts{Name: storedName, Recipe: m.begun, Checkpoint: true}, otherWeights)
	case !isParent && isEarlierStep(current.Name, storedName):
		return errReplaced
	}
	return m.accept(current, otherWeights)
}

// recognisesParent reports whether the named run is the recorded parent. If it is another run, the error is errOtherRun.
// The result is false and nil if no parent is recorded, if name is not a run, or if it is another run but has the initial weights.
func (m *initialModel) recognisesParent(name string, errOtherRun error) (bool, error) {
	if m.parent == nil {
		return false, nil
	}
	namedRun, err := trained.FindParent(name)
	if errors.Is(err, checkpoint.ErrUnreadable) { // A run that has begun can go on without its parent.
		return false, nil
	}
	if namedRun == nil {
		return false, err
	}
	// MayBecome reports whether resuming the recorded parent can have led to the named run's checkpoint.
	same, err := m.parent.MayBecome(m.ctx, namedRun.Address(), namedRun.Manifest)
	if same && err == nil {
		same, err = m.mayHaveItsRefit(name, namedRun)
	}
	if same || err != nil {
		return same, err
	}
	// The run is not recognised as the parent, but that is no error if it has the initial weights. For example, a refit may be all that
	// is left of the parent.
	model, err := m.open(name)
	if err != nil || (model != nil && m.hasWeights(model)) {
		return false, err
	}
	return false, errOtherRun
}

// mayHaveItsRefit reports whether the named run may be the parent from whose refit this run began. tested is the named run's model
// before its refit. The check is needed because held-out images change only the refit: a parent that was retrained with other held-out
// images has the same losses and the same tested model.
func (m *initialModel) mayHaveItsRefit(name string, tested *trained.Network) (bool, error) {
	if !isFinishedRefit(m.begun.Model.Pretrained) { // The run did not begin from a refit, so there is nothing to check.
		return true, nil
	}
	// Both hashes cover all images of a run, including the held-out ones. An empty one is unknown, and shows no difference.
	if images := tested.Record.Digest(); images != "" && m.parent.Images != "" && images != m.parent.Images {
		return false, nil
	}
	if !m.parent.HasWeights(tested.Manifest) { // The parent has trained further, so it rightly has a new refit.
		return true, nil
	}
	// The tested model is unchanged, so only a finished refit with other weights shows that this is another run.
	current, err := m.open(name)
	hasOtherRefit := current != nil && isFinishedRefit(current.Name) && !m.hasWeights(current)
	return !hasOtherRefit, err
}

// isFinishedRefit reports whether a model's full name refers to the final model of a refit.
func isFinishedRefit(full string) bool {
	step, _ := checkpoint.StepOf(path.Base(full))                   // the number in a name such as step-00000010
	bestOfRefit := filepath.ToSlash(rundir.Best(rundir.Refit("/"))) // the part /refit/best
	return step > 0 && path.Dir(rundir.PartOf(full)) == bestOfRefit
}

// namedPart returns which part of a run's folder a model's name refers to, as split.Parent.Named records it. It is "." for the whole run.
func namedPart(name string) string { return "." + rundir.PartOf(name) }

// identityOf converts a result of trained.FindParent to the record that identifies a parent. It returns nil for nil.
func identityOf(ctx context.Context, run *trained.Network) *split.Parent {
	if run == nil {
		return nil
	}
	parent := split.NewParent(ctx, run.Address(), run.Manifest)
	parent.Images = run.Record.Digest()
	return parent
}

// identifyParent returns the record of a new run's parent, or nil. A run without that record can still be resumed.
func (p *preparation) identifyParent(ctx context.Context) *split.Parent {
	run, _ := p.parentRun(p.Recipe) // nil if the initial model is not that of a run, or cannot be read
	parent := identityOf(ctx, run)
	// namedModel is the initial model as the user has written it, or "".
	if name := p.namedModel(ctx); parent != nil && name != "" {
		parent.Named = namedPart(name)
	}
	return parent
}

// findExact accepts a name only if it stands for the run's initial weights now. A run that has stored no hash accepts no name here.
func (m *initialModel) findExact(name string) error {
	if !onHub(name) && m.begun.Model.Parent != "" { // A model on the Hub is not downloaded for the comparison.
		found, err := m.open(name)
		if err != nil {
			return err
		}
		if found != nil && m.hasWeights(found) {
			return m.accept(found, initialWeights)
		}
	}
	return otherModel{fmt.Sprintf("it began from %s, not from %s", usertext.Line(m.begun.Model.Pretrained), usertext.Line(name))}
}

// findMoved looks for the run's initial model in another location. The parent may have trained further there, but only if it has left
// its first location: otherwise it is a copy, and the user has two models.
func (m *initialModel) findMoved(name string) error {
	storedName := m.begun.Model.Pretrained
	// exactErr is nil if name has the initial weights. Otherwise it is usually the otherModel error, which is returned unless one of the
	// checks below recognises the parent.
	exactErr := m.findExact(name)
	if !errors.As(exactErr, new(otherModel)) {
		return exactErr
	}
	// rest is the path from the named folder to where the initial model would be, if the parent had been moved there. For the name
	// moved/a and the storedName runs/a/checkpoints/step-00000010, it is /checkpoints/step-00000010.
	rest, isPrefix := strings.CutPrefix(rundir.PartOf(storedName), rundir.PartOf(name))
	mayHaveHeldIt := isPrefix && rest != "" && !onHub(name)
	if !mayHaveHeldIt {
		return exactErr
	}
	stays, err := m.staysInPlace()
	if stays || err != nil {
		return cmp.Or(err, exactErr)
	}
	// The moved parent may still have the very checkpoint. If not, it must have the parent's recipe, and be a later state of the parent.
	err = m.findExact(strings.TrimSuffix(name, "/") + rest)
	if !errors.As(err, new(otherModel)) {
		return err
	}
	namedRun, err := trained.FindParent(name)
	// The recipe is compared since a child of the parent may have kept the parent's weights.
	hasParentsRecipe := namedRun != nil && m.parent != nil && m.parent.MayHaveRecipe(namedRun.Manifest.Recipe)
	if !hasParentsRecipe {
		return cmp.Or(err, exactErr)
	}
	isParent, err := m.recognisesParent(name, exactErr)
	if !isParent {
		return cmp.Or(err, exactErr)
	}
	current, err := m.open(name)
	if current == nil {
		return cmp.Or(err, exactErr)
	}
	return m.accept(current, otherWeights)
}

// staysInPlace reports whether the initial model, or a later state of the parent, is still where the run found it.
func (m *initialModel) staysInPlace() (bool, error) {
	storedName := m.begun.Model.Pretrained
	original, err := m.open(storedName)
	if err != nil || (original != nil && m.hasWeights(original)) {
		return true, err
	}
	return m.recognisesParent(rundir.RunOf(storedName), nil) // Another run in that place is no error here.
}

// open describes a model, or returns nil if it cannot be read. The only errors are the end of the context, and a bucket that cannot be
// reached or refuses access, since that may have the model.
func (m *initialModel) open(name string) (*recipe.ModelFacts, error) {
	// Only the stored name is looked up on the Hub. The newest commit of another name would not tell what the run began from.
	if onHub(name) && name != m.begun.Model.Pretrained {
		return nil, nil
	}
	found, err := trained.Describe(m.ctx, name, nil) // nil shows no progress of a download.
	if errors.Is(err, bucket.ErrAway) || errors.Is(err, bucket.ErrRefused) {
		return nil, err
	}
	if err != nil {
		return nil, m.ctx.Err()
	}
	return found, nil
}

// hasWeights reports whether a model has the hash of the run's initial model. It is always true for runs of the first releases,
// which store no hash.
func (m *initialModel) hasWeights(model *recipe.ModelFacts) bool {
	if m.begun.Model.Parent == "" {
		return true
	}
	hash, err := model.Hash()
	return err == nil && hash == m.begun.Model.Parent
}

// These are the values of accept's argument hasInitialWeights.
const (
	initialWeights = true
	otherWeights   = false // The model has trained further, or has been deleted.
)

// accept records model as the run's initial model, and gives it the hash that the run has stored. So the recipe is
// resolved with the same model.parent as before, even if the weights have changed. It always returns nil.
func (m *initialModel) accept(model *recipe.ModelFacts, hasInitialWeights bool) error {
	m.found = new(*model)
	m.found.Hash = func() (string, error) { return m.begun.Model.Parent, nil }
	m.hasInitialWeights = hasInitialWeights
	return nil
}

// onHub reports whether a name is that of a model on the Hub, as opposed to one on a disk or in a bucket.
func onHub(name string) bool { return pretrained.Shared(name) && !bucket.Is(name) }

// namesModel reports whether a name is a model's full name, perhaps without its commit or its place in a run.
func namesModel(name, full string) bool {
	if name == full || strings.HasPrefix(full, name+"@") {
		return true
	}
	name = strings.TrimSuffix(vfs.Abs(name), "/")
	run := rundir.RunOf(full)
	full = vfs.Abs(full)
	// name may also be the folder of checkpoints that holds the step, or a folder of the same run that contains the model.
	_, isItsFolder := checkpoint.StepOf(strings.TrimPrefix(full, name+"/"))
	isAboveItInRun := run != "" && strings.HasPrefix(name, run) && strings.HasPrefix(full, name+"/")
	return name == full || isItsFolder || isAboveItInRun
}

// isEarlierStep reports whether the checkpoint currentName precedes the checkpoint storedName in the same folder. If so, their run
// was started afresh.
func isEarlierStep(currentName, storedName string) bool {
	currentStep, isStep := checkpoint.StepOf(path.Base(currentName))
	storedStep, _ := checkpoint.StepOf(path.Base(storedName))
	return isStep && currentStep < storedStep && path.Dir(vfs.Abs(currentName)) == path.Dir(vfs.Abs(storedName))
}
