package job

import (
	"context"
	"fmt"

	"github.com/metrixml/metrix/internal/devices"
	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/results/rundir"
)

// engine.isa is the CPU instruction set of a run. It decides how sums round, so a resumed run keeps the one with which it began.

// storedISA returns the instruction set of the run in a folder. It is auto if no run has fixed one.
func storedISA(out string) string {
	storedRecipe, _ := rundir.Begun(out) // Whoever continues the run refuses a damaged recipe.
	if storedRecipe == nil {
		return "auto"
	}
	return storedRecipe.Engine.ISA
}

// keepISA resets engine.isa to the stored value if a resume states another. It leaves a run without a checkpoint alone, as after
// one of its machines was refused. A coordinator that still has such a run imposes its own level (runspec.CreateRun).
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
		checkpoint, err := p.Stored.After(ctx, out, 0)
		if err != nil {
			return p.markUserError(err)
		}
		if checkpoint != "" || rundir.Finished(out) {
			p.send(event.Note(""), fmt.Sprintf("engine.isa stays %s, with which the run began. For %s, start a new run in another folder with --out.", used, asked))
			p.Recipe.Engine.ISA = used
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
