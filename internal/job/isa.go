package job

import (
	"context"
	"fmt"

	"github.com/metrixml/metrix/internal/devices"
	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/results/rundir"
)

// engine.isa is the CPU instruction set of a run. It decides how sums round, so a resumed run keeps the one with which it began.

// storedISA returns the instruction set of the run in the output folder. It is auto if no run has fixed one.
func (p *preparation) storedISA() string {
	storedRecipe, _ := rundir.Begun(p.Out) // chooseOutput has refused a damaged recipe.
	if storedRecipe == nil {
		return "auto"
	}
	return storedRecipe.Engine.ISA
}

// keepISA resets engine.isa to the stored value if a resume states another, so that the stored recipe still says how the run was trained.
func (p *preparation) keepISA(context.Context) error {
	asked := p.Recipe.Engine.ISA
	if p.Purpose != Train || !p.Resume || asked == "auto" {
		return nil
	}
	used := p.storedISA()
	if used == "auto" || used == asked {
		return nil
	}
	p.send(event.Note(""), fmt.Sprintf("engine.isa stays %s, with which the run began. For %s, start a new run in another folder with --out.", used, asked))
	p.Recipe.Engine.ISA = used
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
		level = p.storedISA()
	}
	return devices.UseISAInProgram(p.Recipe, level)
}
