package job

import (
	"cmp"
	"context"
	"errors"
	"strings"

	"github.com/metrixml/metrix/internal/devices"
	"github.com/metrixml/metrix/internal/eval/split"
	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/message/output"
	"github.com/metrixml/metrix/internal/message/usererror"
	"github.com/metrixml/metrix/internal/models/hub"
	"github.com/metrixml/metrix/internal/models/trained"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/recipe"
)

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
		p.tryToBegin()
		p.planWarnings(ctx)
		return nil
	// A dry run of metrix job that has a plan. It has none if the number of images is unknown.
	case p.Previews && p.Needs != nil:
		p.planWarnings(ctx)
		return nil
	// metrix job, or a standalone worker.
	case p.Purpose != Train:
		p.tellOfData()
		p.tellWarnings(ctx)
		return nil
	}
	// This process leads a real run.
	r, plan := p.Recipe, p.Split
	p.sendDetails("data", plan.Contents(p.Images))
	if r.Data.Protocol != recipe.ProtocolAll {
		p.sendDetails("test", plan.String())
	}
	p.sendDetails("grouped", plan.Grouped...)
	p.send(event.Event{Topic: "sampled", Prefix: "sampled    "}, plan.Sampled()...)
	p.sendDetails("stages", strings.Join(split.Stages(r, plan), ", "))
	p.tellOfData()
	if !r.Searches() {
		p.sendDetails("schedule", p.Needs.Schedule(output.ScriptTerms))
		p.sendDetails("delivers", p.Needs.Delivers())
	}
	p.tellInitialModel(ctx)
	if err := p.sayStart(); err != nil {
		return err
	}
	p.tellWarnings(ctx)
	return nil
}

// tryToBegin sets the Fault of a dry run if the real run could not start on this machine. Without images it could not start anyway,
// so the fault then becomes mere advice.
func (p *preparation) tryToBegin() {
	if p.Fault == nil {
		_, err := tryPretrained(p.Recipe, p.Recipe.Model)
		p.Fault = cmp.Or(err, p.checkEngine())
	}
	if p.Fault != nil && p.Images == nil {
		p.Needs.Advice = append(p.Needs.Advice, usererror.Sentence(p.Fault))
		p.Fault = nil
	}
}

// sayStart checks that a new run can start from its initial model, and says which of that model's weights the run takes.
func (p *preparation) sayStart() error {
	r := p.Recipe
	if p.Resume || p.Begun != nil || r.Model.Pretrained == "" {
		return nil
	}
	// start may be an earlier state of the initial model, such as the one before its refit, which has not seen the held-out images.
	start, _ := split.Start(r, p.Split, p.Images.HeldOut)
	loaded, err := tryPretrained(r, start)
	if errors.Is(err, hub.ErrAway) { // a Kubernetes Job may retry
		return err
	}
	if err != nil {
		return usererror.Mark(err)
	}
	// Proxies is nil unless the run can take over the proxies of the initial model. It also notes that in loaded.Report.
	proxiesClause := ""
	if loaded.Proxies(r, split.Trained(p.Images, p.Split, r), p.Needs.Proxies) != nil {
		proxiesClause = "; the proxies are kept"
	}
	p.Events.Detailf("Starting from %s: %s%s", start.Pretrained, loaded.Report, proxiesClause)
	return nil
}

// useISA limits the compute libraries of a training process to the run's instruction set (engine.isa). It must run before
// a later step of Prepare initialises the libraries.
func (p *preparation) useISA(context.Context) error {
	if !p.TrainsHere {
		return nil
	}
	level := p.Recipe.Engine.ISA
	storedRecipe, _ := rundir.Begun(p.Out) // chooseOutput has refused a damaged recipe.
	// A resumed run keeps the instruction set with which it began.
	if storedRecipe != nil && level == "auto" {
		level = storedRecipe.Engine.ISA
	}
	return devices.UseISAInProgram(p.Recipe, level)
}

// checkEngine refuses an engine that this machine lacks, unless the plan is for GPUs elsewhere.
func (p *preparation) checkEngine() error {
	workersHaveGPUs, _ := p.Target(p.Recipe)
	if workersHaveGPUs && !devices.Accelerated() {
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

// tryPretrained makes sure that a new run can start from the weights of a model, by loading them into blocks that it discards.
func tryPretrained(r *recipe.Recipe, m recipe.Model) (start trained.Loaded, err error) {
	network, err := r.NewNetwork()
	if err != nil || m.Pretrained == "" {
		return start, err
	}
	return trained.Begin(m, network, make([]float32, network.NumParams()), make([]float32, network.NumBuffers()), "")
}
