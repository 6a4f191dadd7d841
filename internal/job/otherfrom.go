package job

import (
	"context"
	"fmt"
	"path"
	"strings"

	"github.com/metrixml/metrix/checkpoint"
	"github.com/metrixml/metrix/internal/event"
	"github.com/metrixml/metrix/internal/facts"
	"github.com/metrixml/metrix/internal/networks/hub"
	"github.com/metrixml/metrix/internal/networks/pretrained"
	"github.com/metrixml/metrix/internal/networks/trained"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/usertext"
	"github.com/metrixml/metrix/recipe"
)

// A job resumes the run in its output folder without --resume, since a restart repeats its command. That must always go on, whatever has
// become of the initial model. So such a job is refused only if its --from names another place, and the model there is provably another.

// checkFrom refuses a job that would print the result of another job's model.
func (p *preparation) checkFrom(ctx context.Context) error {
	own := p.Begun.Model.Pretrained
	if p.From == "" || namesPlaceOf(p.From, own) {
		return nil
	}
	model := &initialModel{ctx: ctx, begun: p.Begun, parent: p.storedInventory(ctx).Parent()}
	if own != "" && !model.isProvablyNot(p.From) {
		return ctx.Err()
	}
	if own == "" {
		own = "random weights"
	}
	return event.OtherRun.Mark(fmt.Errorf("%s contains a run that began from %s, and --from %s is another model; choose another folder with --out, "+
		"or leave out --from to continue that run", p.Stored.Address(p.Out), usertext.Line(own), usertext.Line(p.From)))
}

// namesPlaceOf reports whether a name may once have stood for a model's full name. It asks no server.
func namesPlaceOf(name, full string) bool {
	named, isName := hub.Parse(name)
	if isName && pretrained.Shared(name) && onHub(full) {
		own, _ := hub.Parse(full)
		return named.Repo == own.Repo && (!named.IsPinned() || named == own)
	}
	folder := strings.TrimSuffix(rundir.Absolute(name), "/") + "/"
	_, isStep := checkpoint.StepOf(strings.TrimPrefix(rundir.Absolute(full), folder))
	return namesModel(name, full) || isStep
}

// isProvablyNot reports whether the model of a name is neither the run's initial one, nor what that has become. What cannot be read
// proves nothing.
func (m *initialModel) isProvablyNot(name string) bool {
	own := m.begun.Model.Pretrained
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
	original, _ := m.open(own) // one that cannot be reached counts as gone
	if original != nil && !onHub(own) && !m.hasWeights(original) {
		original = nil
	}
	if original != nil && m.haveOneNetwork(own, name) {
		return false
	}
	if found.Checkpoint {
		return m.isOtherRun(name, found, original)
	}
	isExport := found.Recipe != nil
	return original != nil || !isExport // what is gone may have been exported
}

// haveOneNetwork reports whether two models differ only in their form, as a run and its export do.
func (m *initialModel) haveOneNetwork(a, b string) bool {
	var networks []string
	for _, name := range []string{a, b} {
		n, err := trained.Open(m.ctx, name, nil)
		if err != nil {
			return false
		}
		network, _ := n.Identity()
		networks = append(networks, network)
	}
	return networks[0] == networks[1]
}

// isOtherRun reports whether a checkpoint with other weights is provably not of the run's parent. original is nil if that is gone.
func (m *initialModel) isOtherRun(name string, found, original *facts.Model[recipe.Recipe]) bool {
	own := m.begun.Model.Pretrained
	parent := m.parent
	if parent == nil && original != nil {
		if !original.Checkpoint {
			return true
		}
		then, _ := trained.FindParent(own)
		parent = identityOf(m.ctx, then)
	}
	now, _ := trained.FindParent(name)
	if parent != nil && now != nil {
		same, err := parent.MayBecome(m.ctx, now.Address(), now.Manifest)
		return !same && err == nil
	}
	nowStep, isStep := checkpoint.StepOf(path.Base(found.Name))
	thenStep, _ := checkpoint.StepOf(path.Base(own))
	folderOf := func(name string) string {
		return path.Dir(strings.TrimPrefix(rundir.Absolute(name), rundir.RunOf(name)))
	}
	return isStep && nowStep <= thenStep && folderOf(found.Name) == folderOf(own)
}
