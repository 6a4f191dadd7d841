package job

import (
	"context"
	"errors"
	"fmt"
	"io/fs"

	"github.com/metrixml/metrix/internal/eval/split"
	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/results/scoring"
)

// Earlier describes the run that an output folder already holds, compared with the job's data. Every command checks it before
// it continues a run, or reuses a run's result instead of training.
type Earlier struct {
	// Result is the run's result. It is nil if there is no run, or if the run has not finished.
	Result *scoring.Result
	// Changes say how the job's data differs from the run's. For an unfinished run, the file contents are not compared here.
	// The workers compare them, because only they know which images may still be repaired.
	Changes split.Changes
	// Note says what cannot be compared for a finished run. It is empty if everything can.
	Note string
}

// Recall compares the job's data with that of the run in an output folder, which may be in an object store.
func (q Request) Recall(ctx context.Context, out string) (e Earlier, err error) {
	result, err := rundir.FetchResult(ctx, out)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return e, err
	}
	// The inventory identifies the run's images. It is nil if the run has stored no split, and its methods allow for that.
	inventory, err := split.ReadInventory(ctx, out)
	if err != nil {
		return e, err
	}
	// The images are compared by their names and labels, and for a finished run also by their contents.
	depth := split.Names
	if result != nil && result.Finished {
		e.Result = result
		depth = split.Contents
		if clause := inventory.Unchecked(); clause != "" { // An example is "has not recorded its images, so ...".
			e.Note = "a run that finished earlier " + clause
		}
	}
	e.Changes, err = q.Datasets.Compare(ctx, inventory, q.Data, q.Recipe, depth)
	return e, err
}

// CheckFinished returns an error if the request's data differs from the data of the finished run in out, whose model would otherwise
// pass for the job's. It is meant for unattended jobs, so even added images are refused. It finds the images as Prepare does.
func CheckFinished(ctx context.Context, q Request, out string) (err error) {
	p := newPreparation(q)
	if err := p.findData(ctx); err != nil {
		return err
	}
	earlier, err := p.Recall(ctx, out)
	if err != nil {
		return p.markUserError(err)
	}
	if !earlier.Changes.None() {
		return p.markUserError(earlier.Changes.Refusal(p.Data, out, AnotherName))
	}
	p.send(event.Note(""), earlier.Note)
	return nil
}

// AnotherName is the remedy for a changed dataset where a run's name decides its folder, as on a cluster.
const AnotherName = "nothing is trained; to train on these images, give the run another name with --set name=NAME"

// recall is the step of Prepare that refuses to resume a finished run with other images, and otherwise sets p.Earlier. It calls
// Recall of the embedded Request. The split step has already checked the images' names and labels, and has left out added images.
func (p *preparation) recall(ctx context.Context) error {
	if !p.Resume || p.Purpose != Train || !rundir.Finished(p.Out) {
		return nil
	}
	earlier, err := p.Recall(ctx, p.Out)
	if err != nil {
		return p.markUserError(err)
	}
	imagesIntact := earlier.Changes.OnlyAdded() // This also holds if nothing has changed.
	if earlier.Result != nil && !imagesIntact {
		return p.markUserError(earlier.Changes.Refusal(p.Data, p.Stored.Address(p.Out), split.RestoreOrRestart))
	}
	p.Earlier = earlier
	p.send(event.Note(""), earlier.Note)
	return nil
}

// NothingTrained returns the message for a command whose run in out had already finished before the command started.
func (e Earlier) NothingTrained(out string) string {
	text := fmt.Sprintf("Nothing was trained: the run in %s had already finished, and these are its results.", out)
	if !e.Changes.None() {
		text += fmt.Sprintf(" Since it began, %v; start a new run to train on the present dataset.", e.Changes)
	}
	return text
}
