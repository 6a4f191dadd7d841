package rundir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/metrixml/metrix/internal/event"
	"github.com/metrixml/metrix/internal/results/claim"
	"github.com/metrixml/metrix/internal/storage/disk"
	"github.com/metrixml/metrix/internal/usererror"
	"github.com/metrixml/metrix/recipe"
)

// Vacant reports whether a folder is missing or empty.
func Vacant(dir string) bool {
	entries, err := contents(dir)
	return err != nil || len(entries) == 0
}

// contents lists an output folder without what says who writes there, and without what a killed process has not finished.
func contents(out string) ([]fs.DirEntry, error) {
	entries, err := os.ReadDir(disk.Fresh(out))
	return slices.DeleteFunc(entries, func(e fs.DirEntry) bool {
		return e.Name() == claim.Dir || e.Name() == clusterName || disk.Unfinished(e.Name())
	}), err
}

// Make makes an output folder.
func Make(out string) error {
	if err := os.MkdirAll(out, 0o777); err != nil {
		return usererror.Mark(fmt.Errorf("the output folder cannot be created (%w); choose another with --out", err))
	}
	return nil
}

// Default is runs/NAME, or runs/NAME-2 and so on: the first that is free, or the last that is not
// if a run is to be resumed.
func Default(name string, resume bool) string {
	out := filepath.Join("runs", name)
	for n := 2; ; n++ {
		next := fmt.Sprintf("%s-%d", filepath.Join("runs", name), n)
		free, nextFree := Vacant(out), Vacant(next)
		if !resume && free || resume && (free || nextFree) {
			return out
		}
		out = next
	}
}

// Take makes a folder that Default has chosen the own of a run. Should another run have begun there since, it takes the next one.
func Take(out, name string) (string, error) {
	for ; ; out = Default(name, false) {
		if err := Make(out); err != nil {
			return out, err
		}
		if err := os.Mkdir(Coordinator(out), 0o777); !errors.Is(err, fs.ErrExist) {
			return out, err
		}
	}
}

// GiveBack removes a folder that was taken, if nothing is in it.
func GiveBack(out string) {
	_ = os.Remove(Coordinator(out))
	_ = os.Remove(out)
}

// Check refuses an output folder that holds something else than what is to go on there: another run,
// files of another kind, or nothing where a run is to be resumed.
func Check(out string, r *recipe.Recipe, resume bool) error {
	entries, err := contents(out)
	switch {
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("output folder: %w; choose another with --out", err)
	case len(entries) == 0 && resume:
		return fmt.Errorf("there is no run to resume in %s; leave out --resume to start one", out)
	case len(entries) == 0:
		return nil
	case !Holds(out):
		return fmt.Errorf("the output folder %s contains files but no run; choose another with --out", out)
	case !resume:
		return fmt.Errorf("the output folder %s already contains a run; continue it with --resume, choose another folder with --out, or delete it", out)
	}
	return CheckRecipe(out, r, (*recipe.Recipe).Hindrances, mayChange)
}

// mayChange says what else can be done where a run is not to go on with a recipe.
const mayChange = ". --resume can change the number of workers, the keys of train (with the schedule cosine not the number of steps) and eval.recall; " +
	"--from begins a new run from a model, with any recipe"

// CheckRecipe refuses a recipe if the run in a folder began with another, and differ names differences that matter.
func CheckRecipe(out string, r *recipe.Recipe, differ func(r, old *recipe.Recipe) []string, remedy string) error {
	old, err := Begun(out)
	if old == nil {
		return err
	}
	if changes := differ(r, old); len(changes) > 0 {
		const most = 3
		more := ""
		if len(changes) > most {
			changes, more = changes[:most], " and more"
		}
		return event.OtherRun.Mark(fmt.Errorf("%s contains a run of another recipe, so it cannot continue with this one: %s%s; choose another folder with --out, or use the original recipe%s",
			out, strings.Join(changes, ", "), more, remedy))
	}
	return nil
}

// leftIn says what there is in the output folder of a run that is not going on, as the end of a sentence.
func leftIn(out string) string {
	switch r, err := ReadResult(out); {
	case err == nil && r.Pending != "":
		return "; its " + r.Pending + " is pending, and metrix train with --resume continues it"
	case err == nil && r.Finished:
		return "; its results are in " + ResultFile(out)
	case Holds(out):
		return "; metrix train with --resume continues the one that was stopped there"
	case Vacant(out):
		return ", which is empty or does not exist"
	}
	return ", nor was one"
}
