package split

import (
	"context"
	"crypto/sha256"
	"fmt"
	"path"

	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/results/splitfile"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/recipe"
	"github.com/metrixml/metrix/run"
)

// Parent identifies the run from which another run has started, as it was then. It is stored with the split, which may be inherited from
// that run. model.parent is only the hash of one checkpoint, whereas a Parent still recognises the run after it has trained further.
type Parent splitfile.Parent

// NewParent identifies a run by its checkpoint m from before any refit, which is at an address.
func NewParent(ctx context.Context, address string, m checkpoint.Manifest) *Parent {
	p := withoutLosses(address, m)
	p.Losses, _ = rundir.LossDigest(ctx, address, m, run.Step(m.Step)) // Without the losses, the other fields still recognise most runs.
	return p
}

// withoutLosses is NewParent without the field Losses, for which the step log would have to be read.
func withoutLosses(address string, m checkpoint.Manifest) *Parent {
	return &Parent{
		Recipe: m.Recipe, Classes: m.Extra[checkpoint.TrainedOn], Weights: m.Files[rundir.ModelFile+".safetensors"].SHA256,
		Step: m.Step, Folder: path.Base(path.Dir(path.Clean(address))),
	}
}

// MayBecome reports whether resuming the run can have led to the checkpoint m at an address, or has left it as it was.
func (p *Parent) MayBecome(ctx context.Context, address string, m checkpoint.Manifest) (bool, error) {
	now := withoutLosses(address, m)
	if now.Weights == p.Weights {
		return true, nil
	}
	if !p.resumesAs(now) {
		return false, nil
	}
	// The losses up to the recorded step tell this run from another one with the same recipe. Unknown losses do not count against it.
	if p.Losses == "" {
		return true, nil
	}
	losses, err := rundir.LossDigest(ctx, address, m, run.Step(p.Step))
	return losses == "" || losses == p.Losses, err
}

// HasWeights reports whether a checkpoint has the weights that the run had.
func (p *Parent) HasWeights(m checkpoint.Manifest) bool {
	return withoutLosses("", m).Weights == p.Weights
}

// Digest identifies the contents and the labels of the images of a run. It is empty unless the record has all of them.
func (c *Record) Digest() string {
	if c == nil || len(c.images) == 0 {
		return ""
	}
	sum := sha256.New()
	for _, im := range c.images {
		if im.sum == 0 { // A broken image may be repaired before a resume.
			return ""
		}
		fmt.Fprintln(sum, im.sum, im.class)
	}
	return fmt.Sprintf("%x", sum.Sum(nil))
}

// resumesAs reports whether a resume can give the run the step, the classes and the recipe of now.
func (p *Parent) resumesAs(now *Parent) bool {
	// Within the same folder of checkpoints, a resume leads to a later step. It never changes the classes.
	isNotLater := now.Folder == p.Folder && now.Step <= p.Step
	hasOtherClasses := p.Classes != "" && now.Classes != p.Classes
	if isNotLater || hasOtherClasses {
		return false
	}
	return p.MayHaveRecipe(now.Recipe)
}

// MayHaveRecipe reports whether a resume can give the run a recipe.
func (p *Parent) MayHaveRecipe(text string) bool {
	was, err := recipe.ParseStored("the parent's recipe", []byte(p.Recipe))
	if err != nil { // A newer release has written the recipe.
		return true
	}
	is, err := recipe.ParseStored("the model's recipe", []byte(text))
	// Hindrances are the changes of a recipe that a resume refuses.
	return err != nil || len(is.Hindrances(was)) == 0
}

// Parent returns the parent of the inventory's run, or nil if the run has none or has not recorded it.
func (v *Inventory) Parent() *Parent {
	if v == nil {
		return nil
	}
	return (*Parent)(v.file.Parent)
}
