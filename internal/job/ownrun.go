package job

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/internal/results/rundir"
)

// With --resume=auto, the same command serves for the first start and for all later ones. It therefore continues only a run that
// this command could have begun. In contrast, --resume takes every setting that the command omits from the stored run.

// checkOwnRun refuses the run in the folder of --out, unless this command could have begun it.
func (p *preparation) checkOwnRun(ctx context.Context) error {
	difference, err := p.differenceFrom(ctx, p.Out, p.Begun)
	if difference == "" || err != nil {
		return err
	}
	return event.OtherRun.Mark(fmt.Errorf("%s contains a run that this command would not have begun, so --resume=auto does not continue it: %s; "+
		"choose another folder with --out, or repeat the command that began the run. --resume takes what a command omits from the run", p.Stored.Address(p.Out), difference))
}

// findOwnRun selects for resuming the user's last run of the recipe's name that this command could have begun. If there is none, it
// says why. It prefers a run with the command's train.wire to a run whose train.wire would have to change.
func (p *preparation) findOwnRun(ctx context.Context) error {
	name := p.layers().Name
	var passedOver []string
	ownFolder := ""
	// The user's default folders of this name (runs/NAME, runs/NAME-2 and so on) are tried from the last to the first.
	for _, out := range slices.Backward(rundir.Own(name)) {
		storedRecipe, _ := rundir.FindRecipe(ctx, out) // only a bucket gives an error
		difference := "it has no recipe that this release can read"
		if storedRecipe != nil && storedRecipe.Name != name && storedRecipe.Name == filepath.Base(out) { // a run called photos-2 is not the second one called photos
			continue
		}
		if storedRecipe != nil {
			var err error
			difference, err = p.differenceFrom(ctx, out, storedRecipe)
			if err != nil {
				return err
			}
		}
		if difference != "" {
			passedOver = append(passedOver, fmt.Sprintf("%s (%s)", usertext.Line(out), difference))
			continue
		}
		if p.layers().wire == storedRecipe.Train.Wire {
			ownFolder = out
			break
		}
		ownFolder = cmp.Or(ownFolder, out)
	}
	if ownFolder != "" {
		p.Out = ownFolder
		p.Resume = true
		return nil
	}
	if len(passedOver) == 0 {
		return nil
	}
	note := "--resume=auto begins a new run, since this command would not have begun the one in " + passedOver[0]
	if len(passedOver) > 1 {
		note += ", nor any earlier one of that name"
	}
	p.send(outputNote(), note+".")
	return nil
}

// outputNote is the event that says why a run has its output folder.
func outputNote() event.Event { return event.Event{Topic: event.NoteTopic, Prefix: "Note: "} }
