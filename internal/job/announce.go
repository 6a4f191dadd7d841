package job

import (
	"cmp"
	"context"
	"errors"
	"strings"

	"github.com/metrixml/metrix/internal/devices"
	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/eval/split"
	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/message/output"
	"github.com/metrixml/metrix/internal/message/usererror"
	"github.com/metrixml/metrix/internal/models/hub"
	"github.com/metrixml/metrix/internal/models/trained"
	"github.com/metrixml/metrix/recipe"
)

// The receiver p is a job that is being prepared. p.Images is its dataset and p.Split the dataset's split; both are nil if the job is only
// planned and its dataset is not available here. p.Needs is the plan that a dry run prints, and p.Fault says why the real run could not
// start. p.Begun is the stored recipe of a resumed run. p.Events takes all that the user is told.

// announce checks the initial model, and says what the job will do. A dry run prints its plan, Needs, instead. A supervised
// worker says nothing, since the process that leads its run does. metrix job and a standalone worker tell only notes and warnings.
func (p *preparation) announce(ctx context.Context) error {
	// The first case that applies is taken.
	switch {
	// A supervised worker.
	case p.Purpose == Work && !p.Standalone:
		return nil
	// A dry run of train or sweep.
	case p.Purpose == DryRun:
		p.checkThatRunCanBegin()
		p.planWarnings(ctx) // adds the warnings to p.Needs
		return nil
	// A dry run of metrix job that has a plan. It has none if the number of images is unknown.
	case p.Previews && p.Needs != nil:
		p.planWarnings(ctx)
		return nil
	// metrix job, or a standalone worker.
	case p.Purpose != Train:
		p.tellOfData()      // how the dataset was read
		p.tellWarnings(ctx) // the warnings about the recipe
		return nil
	}
	// This process leads a real run.
	r, dataSplit := p.Recipe, p.Split
	p.sendDetails("data", dataSplit.Contents(p.Images))
	if r.Data.Protocol != recipe.ProtocolAll {
		p.sendDetails("test", dataSplit.String())
	}
	p.sendDetails("grouped", dataSplit.Grouped...) // which related images the split keeps together
	// Sampled says where the recipe's size limits have taken effect. Unlike the details around it, a terminal shows this too.
	p.send(event.Event{Topic: "sampled", Prefix: "sampled    "}, dataSplit.Sampled()...)
	p.sendDetails("stages", strings.Join(split.Stages(r, dataSplit), ", "))
	p.tellOfData()
	if !r.Searches() { // A head search has a fixed schedule of its own.
		p.sendDetails("schedule", p.Needs.Schedule(output.ScriptTerms)) // in the terms of pipes, which scripts read
		p.sendDetails("delivers", p.Needs.Delivers())                   // which model the run will deliver
	}
	p.tellInitialModel(ctx) // This speaks only for a resumed run, and the next call only for a new one.
	if err := p.checkAndTellStart(); err != nil {
		return err
	}
	p.tellWarnings(ctx)
	return nil
}

// checkThatRunCanBegin sets the Fault of a dry run if the real run could not start on this machine. Without images it could not start
// anyway, so the fault then becomes mere advice.
func (p *preparation) checkThatRunCanBegin() {
	if p.Fault == nil {
		_, err := tryPretrained(p.Recipe, p.Recipe.Model)
		p.Fault = cmp.Or(err, p.checkEngine())
	}
	if p.Fault != nil && p.Images == nil {
		p.Needs.Advice = append(p.Needs.Advice, usererror.Sentence(p.Fault))
		p.Fault = nil
	}
}

// checkAndTellStart checks that a new run can start from its initial model, and says which of that model's weights the run takes.
func (p *preparation) checkAndTellStart() error {
	r := p.Recipe
	if p.Resume || p.Begun != nil || r.Model.Pretrained == "" {
		return nil
	}
	// initialModel may be an earlier state of the model that the recipe names, such as the one before its refit, which has not seen the
	// held-out images.
	initialModel, _, err := split.Start(r, p.Split, p.Images.HeldOut)
	if err != nil {
		return p.markUserError(err)
	}
	loaded, err := tryPretrained(r, initialModel)
	if errors.Is(err, hub.ErrAway) { // The model's server is away. That is no error of the user's, so a Kubernetes Job may retry.
		return err
	}
	if err != nil {
		return usererror.Mark(err)
	}
	// Proxies is nil unless the run can take over the proxies of the initial model. It also notes that in loaded.Report, which
	// says what was loaded. It takes the training images, and the number of values that the new run's proxies have.
	proxiesClause := ""
	if loaded.Proxies(r, split.Trained(p.Images, p.Split, r), p.Needs.Proxies) != nil {
		proxiesClause = "; the proxies are kept"
	}
	p.Events.Detailf("Starting from %s: %s%s", initialModel.Pretrained, loaded.Report, proxiesClause)
	return nil
}

// checkEngine refuses an engine that this machine lacks, unless the plan is for GPUs elsewhere.
func (p *preparation) checkEngine() error {
	workersHaveGPUs, _ := p.Target(p.Recipe)
	if workersHaveGPUs && !devices.Accelerated() { // This machine has no plugin for GPUs.
		return nil
	}
	// On the workers, auto takes the plugin. This machine may see no GPU, but its processor does not matter.
	if settings, err := devices.Of(p.Recipe, ""); workersHaveGPUs && err == nil && settings.Name == engine.Auto {
		return nil
	}
	return devices.Check(p.Recipe)
}

// sendDetails sends each text that is not empty as a named value. A pipe and --verbose show such details, and a terminal leaves them out.
func (p *preparation) sendDetails(name string, texts ...string) {
	for _, text := range texts {
		if text != "" {
			p.Events.Detailf("%s", event.Field(name, text).Line())
		}
	}
}

// sendFit says how the images are fitted to the model's input. A terminal shows it for a submission, whose report is written elsewhere.
func (p *preparation) sendFit(text string) {
	if p.Purpose == Submit {
		p.send(event.Field("images", ""), text)
		return
	}
	p.sendDetails("images", text)
}

// tryPretrained makes sure that a new run can start from the weights of a model, by loading them into arrays that it discards.
// The result is zero if m names no initial model.
func tryPretrained(r *recipe.Recipe, m recipe.Model) (loaded trained.Loaded, err error) {
	network, err := r.NewNetwork()
	if err != nil || m.Pretrained == "" {
		return loaded, err
	}
	// The empty name chooses the model's final head, not an earlier one.
	return trained.Begin(m, network, make([]float32, network.NumParams()), make([]float32, network.NumBuffers()), "")
}
