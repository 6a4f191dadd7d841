package job

import (
	"context"
	"fmt"

	"github.com/metrixml/metrix/internal/devices"
	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/recipe"
)

// engine.isa is the CPU instruction set of a run. It decides how sums round, so a resumed run keeps the one with which it began,
// and a run that starts from its first step records the one with which it is computed.

// storedISA returns the instruction set of the run in a folder. It is auto if no run has fixed one.
func storedISA(out string) string {
	storedRecipe, _ := rundir.Begun(out) // Whoever continues the run refuses a damaged recipe.
	if storedRecipe == nil {
		return "auto"
	}
	return storedRecipe.Engine.ISA
}

// hasTrained reports whether the run in a folder has a checkpoint after its first step, or has finished.
func (j *Job) hasTrained(ctx context.Context, out string) (bool, error) {
	checkpoint, err := j.Stored.After(ctx, out, 0)
	return checkpoint != "" || rundir.Finished(out), err
}

// KeepISA gives a recipe the instruction set with which its run has trained. It returns a note if a new run would have another.
func KeepISA(r *recipe.Recipe, used string) []event.Event {
	asked, fresh := r.Engine.ISA, *r
	if used == "auto" || used == asked {
		return nil
	}
	devices.SettleISA(&fresh, "")
	r.Engine.ISA = used
	if asked == "auto" || fresh.Engine.ISA == used {
		return nil
	}
	return event.Note("").Each(fmt.Sprintf("engine.isa stays %s, with which the run began. For %s, start a new run in another folder with --out.", used, asked))
}

// keepISA resets engine.isa to the stored value if a resume states another. It leaves a run without a checkpoint alone, as after
// one of its machines was refused.
func (p *preparation) keepISA(ctx context.Context) error {
	asked := p.Recipe.Engine.ISA
	if p.Purpose != Train || !p.Resume || asked == "auto" {
		return nil
	}
	for _, out := range []string{p.Out, rundir.Twin(p.Out)} { // The twin may train first.
		used := storedISA(out)
		if used == asked {
			break
		}
		if used == "auto" {
			continue
		}
		trained, err := p.hasTrained(ctx, out)
		if err != nil {
			return p.markUserError(err)
		}
		if trained {
			p.Events.Send(KeepISA(p.Recipe, used)...)
			break
		}
	}
	return nil
}

// useISA limits the compute libraries of a training process to the run's instruction set. It must run before
// a later step of Prepare initialises the libraries.
func (p *preparation) useISA(context.Context) error {
	if !p.TrainsHere { // The workers are other processes.
		return nil
	}
	level := p.Recipe.Engine.ISA
	if level == "auto" {
		level = storedISA(p.Out)
	}
	return devices.UseISAInProgram(p.Recipe, level)
}

// settleISA gives a new job on this machine the instruction set with which the machine computes. Its twin and its refit inherit that.
func (p *preparation) settleISA(context.Context) error {
	isForThisMachine := p.Purpose == Train || p.Purpose == DryRun && p.Planned.GPUs <= 1
	if isForThisMachine && !p.Resume {
		p.isaWarning = devices.SettleISA(p.Recipe, "")
	}
	return nil
}

// resumeISA sets the instruction set of one run of a resumed job. A run that has trained keeps its own. Any other starts from its
// first step, perhaps on another machine than the job's earlier runs.
func (j *Job) resumeISA(ctx context.Context, r Run) error {
	level, used := &r.Recipe.Engine.ISA, storedISA(r.Out)
	if *level == "auto" {
		*level = used
	}
	settled := *r.Recipe
	warning := devices.SettleISA(&settled, "")
	if warning == "" && (used == *level || used == "auto") { // Nothing depends on the checkpoints, which are slow to verify.
		return nil
	}
	trained, err := j.hasTrained(ctx, r.Out)
	switch {
	case err != nil:
		return err
	case !trained:
		*level = settled.Engine.ISA
		j.send(event.Advice(""), warning)
	case used != "auto":
		*level = used
	}
	return nil
}
