package job

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"strconv"
	"strings"
	"time"

	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/internal/models/hub"
	"github.com/metrixml/metrix/internal/models/pretrained"
	"github.com/metrixml/metrix/internal/models/trained"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/internal/storage/vfs"
	"github.com/metrixml/metrix/recipe"
)

// Start says whether a job starts for the first time or restarts, as far as its launcher reveals that.
type Start int

// The values of Start.
const (
	First          Start = iota // A user or a script has started the command.
	Restart                     // The launcher has started it again, or another of its tasks has led the run so far.
	FirstOrRestart              // Kubernetes tells no pod whether it replaces another.
)

// A job under a launcher resumes the run in its output folder without --resume, since a restart repeats the same command.
// A new job must name the model from which that run began, as with --resume=auto. A restart must continue whatever has happened to
// that model. So a restart is refused only if it names another location, and the model there is provably a different one.
//
// In this file, name is the model that the command names. storedName is the full name of the run's initial model in its stored recipe
// (p.Begun), or "" for random weights, and original is the model that lies there now. The type initialModel (samemodel.go) compares them.
// Its method describe refuses a model that it cannot recognise, whereas isProvablyNot gives such a model the benefit of the doubt.
//
// The parent is the run that has trained the initial model, if one has. A recipe's model.parent is, despite its name, the hash of the
// initial weights. A later state of the initial model is what the parent has made of it by training on. trained.Describe returns the
// facts of a named model, whose Name is its full name; its last argument would report the progress of a download.

// checkFrom refuses to resume a run that began from another initial model than the job names. The job would print that run's result.
func (p *preparation) checkFrom(ctx context.Context) error {
	name := p.namedModel(ctx)
	difference, err := p.differenceOfModel(ctx, name)
	if difference == "" || err != nil {
		return err
	}
	storedName := p.Begun.Model.Pretrained
	if storedName != "" { // A run that began from random weights is always refused.
		// The models differ, but the same place may hold another model now than when the run began.
		namesSamePlace := namesPlaceOf(name, storedName)
		switch {
		// A known restart goes on, unless it names another location with a provably different model.
		case p.Start == Restart && (namesSamePlace || !p.initialModel(ctx).isProvablyNot(name)):
			return ctx.Err() // An interrupted comparison has proved nothing.
		// A pod may be a restart, so it goes on if it names the same location. A refusal costs a finished run nothing.
		case p.Start == FirstOrRestart && namesSamePlace && !rundir.Finished(p.Out):
			return nil
		}
	}
	setting := "--from"
	if p.From == "" {
		setting = "model.pretrained"
	}
	return event.OtherRun.Mark(fmt.Errorf("%s %s is another model than that of the run in %s: %s; choose another folder with --out, "+
		"or leave out %[1]s to continue that run", setting, usertext.Line(name), p.Stored.Address(p.Out), difference))
}

// tellInitialModel names the weights from which a resumed run began, and warns if its command names others.
func (p *preparation) tellInitialModel(ctx context.Context) {
	if p.Begun == nil || !p.Resume {
		return
	}
	name := p.namedModel(ctx)
	if difference, _ := p.differenceOfModel(ctx, name); difference != "" { // An error only costs this warning.
		p.advise("For a run from that model, choose another folder with --out.", "this run is continued, although "+difference+".")
	}
	if m := p.Begun.Model; m.Pretrained != "" && m.Parent != "" {
		p.Events.Detailf("The run began from %s (weights %.12s)", usertext.Line(m.Pretrained), m.Parent)
	}
}

// namedModel returns the initial model as the user has named it, or "".
func (q Request) namedModel(ctx context.Context) string {
	cameResolved := q.Recipe != nil && q.File == "" // The user's files and overrides cannot be read again.
	if q.From != "" || cameResolved {
		return cmp.Or(q.From, q.NamedModel)
	}
	return ModelIn(q.Chosen(ctx))
}

// ModelIn returns the initial model in a result of Request.Chosen. It is empty if the user has also stated the hash of the weights,
// which is compared like any key.
func ModelIn(chosen map[string]string) string {
	if chosen["model.parent"] != "" {
		return ""
	}
	name := chosen["model.pretrained"]
	if unquoted, err := strconv.Unquote(name); err == nil {
		return unquoted
	}
	return name
}

// keepsModel reports whether name stands for the initial model of the stored run in out, or for a later state of that model. stored is
// that run's recipe. In doubt it returns false.
func (q Request) keepsModel(ctx context.Context, name string, stored *recipe.Recipe, out string) bool {
	p := newPreparation(q)
	p.Begun = stored
	p.Out = out
	storedName := stored.Model.Pretrained
	if q.Purpose == Submit && !onHub(storedName) {
		// The job goes to a cluster, whose pods can use only the stored path. The run's inventory must also have the record of its
		// parent, without which a retrained parent would pass for the old one.
		boundedCtx, cancel := context.WithTimeout(ctx, recordTimeout)
		defer cancel()
		if storedName == "" || !namesPlaceOf(name, storedName) || p.storedInventory(boundedCtx).Parent() == nil {
			return false
		}
	}
	difference, err := p.differenceOfModel(ctx, name)
	return difference == "" && err == nil
}

// recordTimeout limits the wait for an output folder that perhaps only the pods can reach.
const recordTimeout = 10 * time.Second

// initialModel returns a new comparison with the initial model of the run that has begun. Its parent is nil if the run has not recorded one.
func (p *preparation) initialModel(ctx context.Context) *initialModel {
	return &initialModel{ctx: ctx, begun: p.Begun, parent: p.storedInventory(ctx).Parent()}
}

// differenceOfModel says why a name does not stand for the initial model of the run that has begun. The text is empty if it does, or
// if name is empty. The error says that the models could not be compared.
func (p *preparation) differenceOfModel(ctx context.Context, name string) (string, error) {
	storedName := p.Begun.Model.Pretrained
	model := p.initialModel(ctx)
	// A model on the Hub is the same if the name has the same repository, and no tag or branch of another commit.
	if name == "" || (onHub(storedName) && namesPlaceOf(name, storedName) && !model.isOtherRevision(name)) {
		return "", nil
	}
	_, err := model.describe(name)
	var other otherModel
	if !errors.As(err, &other) { // describe has recognised the model, or has failed for another reason.
		return "", err
	}
	// describe has found another model. It still counts as the same if the original is unchanged, and the named one is merely another
	// form of it, such as its export. A model that cannot be reached counts as deleted.
	original, _ := model.open(storedName)
	if original != nil && !onHub(name) && model.hasWeights(original) && model.haveOneNetwork(storedName, name) {
		return "", nil
	}
	return other.text, nil
}

// isOtherRevision reports whether a name on the Hub has a tag or a branch of another commit than the run's. The main branch does
// not count, since it may have moved on. A name that is pinned to a commit is left to namesPlaceOf.
func (m *initialModel) isOtherRevision(name string) bool {
	named, _ := hub.Parse(name)
	if named.Revision == "" || named.Revision == "main" || named.IsPinned() {
		return false
	}
	found, err := trained.Describe(m.ctx, name, nil)
	return err == nil && found.Name != m.begun.Model.Pretrained
}

// namesPlaceOf reports whether name may once have resolved to full, a model's full name with its commit or step. It asks no server.
func namesPlaceOf(name, full string) bool {
	named, isHubName := hub.Parse(name)
	if isHubName && pretrained.Shared(name) && onHub(full) {
		// A name that is pinned to a commit can only have resolved to that commit.
		resolved, _ := hub.Parse(full)
		return named.Repo == resolved.Repo && (!named.IsPinned() || named == resolved)
	}
	return namesModel(name, full) // A path may leave out the checkpoint's place in its run.
}

// isProvablyNot reports whether the named model is certainly neither the run's initial model nor a later state of it.
// It returns false if the model cannot be read.
func (m *initialModel) isProvablyNot(name string) bool {
	storedName := m.begun.Model.Pretrained
	// Model.Parent is the hash of the initial weights; without it, nothing can be proved. findMoved succeeds if name is the initial
	// model, or a later state of it, in a new location.
	if m.begun.Model.Parent == "" || m.findMoved(name) == nil {
		return false
	}
	found, err := trained.Describe(m.ctx, name, nil)
	if err != nil {
		return false
	}
	hash, err := found.Hash()
	if err != nil || hash == m.begun.Model.Parent {
		return false
	}
	// original is the initial model if it is still in its place with its weights, and otherwise nil. One that cannot be reached counts
	// as deleted.
	original, _ := m.open(storedName)
	if original != nil && !onHub(storedName) && !m.hasWeights(original) {
		original = nil
	}
	if original != nil && m.haveOneNetwork(storedName, name) {
		return false
	}
	if found.Checkpoint {
		return m.isOtherRun(name, found, original)
	}
	// The named model is an export of metrix, which has a recipe, or a foreign model. If the original is gone, an export may be its copy.
	isExport := found.Recipe != nil
	mayBeExportOfOriginal := isExport && original == nil
	return !mayBeExportOfOriginal
}

// haveOneNetwork reports whether the models with the names a and b differ only in their form, as a run and its export do. It returns
// false if either cannot be opened.
func (m *initialModel) haveOneNetwork(a, b string) bool {
	var networks []string
	for _, name := range []string{a, b} {
		n, err := trained.Open(m.ctx, name, nil)
		if err != nil {
			return false
		}
		network, _ := n.Identity() // the hash of the architecture and the weights
		networks = append(networks, network)
	}
	return networks[0] == networks[1]
}

// isOtherRun reports whether found, a checkpoint with other weights, provably does not belong to the run's parent. original is the
// run's initial model, or nil if that no longer exists.
func (m *initialModel) isOtherRun(name string, found, original *recipe.ModelFacts) bool {
	storedName := m.begun.Model.Pretrained
	// parent identifies the parent run. If this run has not recorded it, it is taken from the original. An original that is no checkpoint
	// belongs to no run, so the named checkpoint cannot be a later state of it.
	parent := m.parent
	if parent == nil && original != nil {
		if !original.Checkpoint {
			return true
		}
		originalRun, _ := trained.FindParent(storedName)
		parent = identityOf(m.ctx, originalRun)
	}
	namedRun, _ := trained.FindParent(name)
	if parent != nil && namedRun != nil {
		mayBeParent, err := parent.MayBecome(m.ctx, namedRun.Address(), namedRun.Manifest) // whether it can be the parent, trained further
		return err == nil && !mayBeParent
	}
	// Without a record of the parent, only the step can tell. Other weights at the same or an earlier step, in the same part of a run's
	// folder, cannot be a later state of the initial model.
	namedStep, isStep := checkpoint.StepOf(path.Base(found.Name))
	storedStep, _ := checkpoint.StepOf(path.Base(storedName))
	// folderOf returns the folder of a checkpoint, relative to the folder of its run.
	folderOf := func(name string) string {
		return path.Dir(strings.TrimPrefix(vfs.Abs(name), rundir.RunOf(name)))
	}
	return isStep && namedStep <= storedStep && folderOf(found.Name) == folderOf(storedName)
}
