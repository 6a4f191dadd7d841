package job

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/eval/split"
	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/internal/models/trained"
	"github.com/metrixml/metrix/model"
	"github.com/metrixml/metrix/recipe"
)

// This file decides the warnings about a run's recipe, whichever command trains or plans it. Warnings about a machine come from Advice.
// A preparation is a job that is being prepared, and its Needs is the plan that a dry run prints. event.Warn("") and event.Advice("") are
// templates, whose method Each makes an event of each text that is not empty.

// tellWarnings tells all warnings about the recipe.
func (p *preparation) tellWarnings(ctx context.Context) {
	ofPlan := event.Advice("").Each(p.Recipe.Advice()...)
	if p.Needs != nil { // otherwise the number of images is unknown
		ofPlan = p.Needs.Warnings
	}
	for _, e := range slices.Concat(ofPlan, p.warningsBesidePlan(ctx)) {
		p.send(e, e.Text)
	}
}

// planWarnings adds the warnings to the plan of a dry run, which already has those that it can derive itself.
func (p *preparation) planWarnings(ctx context.Context) {
	for _, e := range p.warningsBesidePlan(ctx) {
		p.Needs.Advice = append(p.Needs.Advice, e.Text)
	}
	if spares := p.Spares(p.workersOfAllTasks()); spares != "" {
		p.Needs.Advice = append(p.Needs.Advice, spares)
	}
	if p.Split != nil && !p.Split.SinceParent.None() {
		p.Needs.Advice = append(p.Needs.Advice, p.Split.ChangesSinceParent())
	}
}

// warningsBesidePlan returns the warnings that need more than the recipe and the counts of the images.
func (p *preparation) warningsBesidePlan(ctx context.Context) []event.Event {
	r := p.Recipe
	all := event.Warn("").Each(slices.Concat(p.highBackboneRate(), p.idlePatience())...)
	all = append(all, event.Advice("").Each(p.isaWarning)...)
	// A catalogue, whose run guesses the labels of unlabelled images, has no batches.
	if p.Images != nil && p.Split.Guessed == 0 {
		repeated := event.Advice("")
		repeated.Remedy = "Lower batch.images."
		all = append(all, repeated.Each(repeatedImages(r.Batch.Images, split.Trained(p.Images, p.Split, r)))...)
	}
	return append(all, p.inheritedWarnings(ctx)...)
}

// Spares warns if the tasks of a job have more workers than its batch has shards. It is empty otherwise.
func (j *Job) Spares(workers int) string {
	shards := j.Recipe.Batch.Shards
	if workers <= shards {
		return ""
	}
	return fmt.Sprintf("the batch has %d shards, so %d of the %d workers are spares. A larger batch has work for more (see 'metrix help docs/guides/scaling.md').",
		shards, workers-shards, workers)
}

// highBackboneRate warns if Adam trains a pretrained backbone at ten times the default learning rate or more, before scaling to
// the batch size.
func (p *preparation) highBackboneRate() []string {
	r, o := p.Recipe, p.Recipe.Optimizer
	if r.Model.Pretrained == "" || r.KeepsFeatures() || !trainsBackbone(r) || !strings.HasPrefix(o.Name, "adam") {
		return nil
	}
	// An epsilon of this size exceeds most gradients, so Adam's steps are far shorter than its learning rate, as in ProxyNCA++.
	const largeEps = 0.01
	if o.Eps >= largeEps {
		return nil
	}
	// The default rate is that of a recipe which states only this architecture and image size, and has weights of this model's scale.
	ownWeights := func(*recipe.Recipe, func(string) bool) (recipe.Completion, error) {
		return recipe.Completion{WeightScale: func(recipe.Model) float64 { return trained.WeightScale(r.Model) }}, nil
	}
	defaults, err := recipe.ParseWith(ownWeights, "defaults", []byte("model: {pretrained: any}"), r.Settings("model.arch", "data.size"))
	if err != nil {
		return nil
	}
	rate, defaultRate := o.LR*o.BackboneLRScale, defaults.Optimizer.LR*defaults.Optimizer.BackboneLRScale
	// There is no warning either if the parent run has trained the backbone from random weights.
	parent, _ := p.parentRun(r)
	parentBeganRandom := parent != nil && parent.Recipe.Model.Pretrained == ""
	const tenTimes = 9.99 // allows for rounding
	if rate < tenTimes*defaultRate || parentBeganRandom {
		return nil
	}
	return []string{fmt.Sprintf("the learning rate of the pretrained backbone is %.3g, %.0f times the default, which can destroy its features; "+
		"--set optimizer.trunk_lr_scale=%.3g gives it the default of %.3g", rate, rate/defaultRate, defaultRate/o.LR, defaultRate)}
}

// trainsBackbone reports whether any weight matrix of the backbone is trained, not counting LoRA adapters.
func trainsBackbone(r *recipe.Recipe) bool {
	network, err := r.NewNetwork()
	// rate gives each parameter's factor of the learning rate, and may be nil. The recipe is valid, so there is no error.
	rate, _ := r.NewRate()
	if err != nil || r.Model.LoRA != 0 {
		return false
	}
	return slices.ContainsFunc(network.Params, func(p model.Param) bool {
		isMatrix, isOfHead := len(p.Shape) > 1, strings.HasPrefix(p.Name, "embedding")
		return isMatrix && !isOfHead && (rate == nil || rate(p) > 0)
	})
}

// repeatedImages returns a warning if no class has as many images as a batch takes from each class (batch.images).
func repeatedImages(images int, train *dataset.Split) string {
	largest := 0
	for _, class := range train.ByClass() {
		largest = max(largest, len(class))
	}
	if images <= largest {
		return ""
	}
	return fmt.Sprintf("batch.images is %d, but no class has more than %s, so every batch contains some images more than once.",
		images, usertext.Count(largest, "training image", "training images"))
}

// differencesFromInitial says in what the run differs from the model that it starts from.
func (p *preparation) differencesFromInitial() (notes []string) {
	r, m := p.Recipe, p.initialFacts
	if m == nil {
		return nil
	}
	// A published model has no recipe to compare with. OwnPool is the pooling of its library, which metrix eval uses.
	if m.Recipe == nil {
		if m.OwnPool != "" && r.Model.Pool == "class" {
			notes = append(notes, fmt.Sprintf("this run adds max pooling to the average pooling of %s, so its zero-shot scores differ from those of metrix eval; "+
				"--set model.pool=%s pools alike", m.Name, m.OwnPool))
		}
		return notes
	}
	d := trained.Compare(r, m.Recipe)
	if len(d.Embedding) > 0 {
		notes = append(notes, fmt.Sprintf("this run does not begin with the embeddings of %s, since %s", m.Name, strings.Join(d.Embedding, ", ")))
	}
	if len(d.Training) > 0 {
		notes = append(notes, fmt.Sprintf("this run trains differently than %s: %s", m.Name, strings.Join(d.Training, ", ")))
	}
	was, now := m.Recipe.Data, r.Data
	hadLabelOrPattern := was.Label != "" || was.Pattern != ""
	readsDifferently := was.Label != now.Label || was.Pattern != now.Pattern
	if m.Checkpoint && p.From != "" && hadLabelOrPattern && readsDifferently {
		notes = append(notes, "the labels are not read with the --label or --pattern of the earlier run")
	}
	return notes
}
