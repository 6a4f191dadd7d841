package rundir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/message/usererror"
	"github.com/metrixml/metrix/internal/results/claim"
	"github.com/metrixml/metrix/internal/storage/disk"
	"github.com/metrixml/metrix/internal/storage/owner"
	"github.com/metrixml/metrix/internal/storage/scratch"
	"github.com/metrixml/metrix/internal/storage/vfs"
	"github.com/metrixml/metrix/recipe"
)

// Vacant reports whether a folder is missing or empty. A folder that this user may not read is neither.
func Vacant(dir string) bool {
	entries, err := contents(dir)
	return len(entries) == 0 && !isUnreadable(dir, err)
}

// isUnreadable reports whether err, from listing dir, means that the folder exists but this user may not read it.
func isUnreadable(dir string, err error) bool {
	_, statErr := os.Lstat(dir)
	return errors.Is(err, fs.ErrPermission) && statErr == nil
}

// contents lists an output folder without the claims, the cluster file, and the files that a killed process has left unfinished.
func contents(out string) ([]fs.DirEntry, error) {
	entries, err := os.ReadDir(disk.Fresh(out))
	return slices.DeleteFunc(entries, func(e fs.DirEntry) bool {
		return e.Name() == claim.Dir || e.Name() == clusterName || disk.Unfinished(e.Name())
	}), err
}

// Make makes an output folder.
func Make(out string) error {
	if filepath.Dir(out) == runsName {
		makeRuns()
	}
	if err := scratch.WithRoom(out, func() error { return os.MkdirAll(out, 0o777) }); err != nil {
		return usererror.Mark(fmt.Errorf("the output folder cannot be created (%w); choose another with --out", err))
	}
	return nil
}

// runsName is the folder of the default output folders, in the working directory.
const runsName = "runs"

// makeRuns creates the folder runsName for all who may write the working directory, if those are several users. Otherwise the
// first user's umask would lock the others out.
func makeRuns() {
	const writableByGroupOrOthers = 0o022
	here, err := os.Stat(".")
	if err != nil || here.Mode()&writableByGroupOrOthers == 0 {
		return
	}
	if err := os.Mkdir(runsName, 0o777); err != nil {
		return // The folder exists already, or Make reports the error.
	}
	if runs, err := os.Open(runsName); err == nil {
		owner.Inherit(runs, ".")
		_ = runs.Close() // nothing was written
	}
}

// CheckWritable refuses an output folder that this user could neither write nor make. It writes nothing.
func CheckWritable(out string) error {
	// dir climbs from out to the nearest path that exists.
	dir := vfs.Abs(out)
	info, err := os.Stat(dir)
	for err != nil && dir != filepath.Dir(dir) {
		dir = filepath.Dir(dir)
		info, err = os.Stat(dir)
	}
	if err == nil && (!info.IsDir() || !owner.CanWrite(dir)) {
		return fmt.Errorf("the output folder %s cannot be written, since %s is no folder that this user may write; choose another with --out", out, dir)
	}
	return nil
}

// Check refuses an output folder that does not suit the run: it holds another run or files of another kind, or it is empty
// although a run is to be resumed.
func Check(out string, r *recipe.Recipe, resume bool) error {
	entries, err := contents(out)
	switch {
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("output folder: %w; choose another with --out", err)
	case len(entries) == 0 && resume:
		return fmt.Errorf("there is no run to resume in %s; leave out --resume to start one, or name another folder, such as a colleague's, with --out%s", out, inScripts)
	case len(entries) == 0:
		return nil
	case !Holds(out):
		return fmt.Errorf("the output folder %s contains files but no run; choose another with --out", out)
	case !resume:
		return fmt.Errorf("the output folder %s already contains a run; continue it with --resume, choose another folder with --out, or delete it%s", out, inScripts)
	}
	// Hindrances lists the differences between two recipes that forbid a resume.
	return CheckRecipe(out, r, (*recipe.Recipe).Hindrances, mayChange)
}

// inScripts is the advice that ends the refusals which a repeated command meets, either at its first start or at a later one.
const inScripts = ". In a script or a pod, --resume=auto begins or continues a run"

// mayChange is the advice that ends the refusal to resume a run with another recipe.
const mayChange = ", such as the run's recipe.yaml. --resume can change the number of workers, the keys of train (with the schedule cosine not the number of steps) and eval.recall; " +
	"--from begins a new run from a model, with any recipe"

// CheckRecipe refuses a recipe if the run in a folder began with another. differ returns the differences that matter, and
// remedy ends the error.
func CheckRecipe(out string, r *recipe.Recipe, differ func(r, old *recipe.Recipe) []string, remedy string) error {
	old, err := Begun(out) // old is the stored recipe, or nil if there is none to compare with.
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

// leftIn describes what the output folder of an inactive run contains, as the end of the sentence "no run is active in FOLDER".
func leftIn(out string) string {
	if _, err := contents(out); isUnreadable(out, err) {
		return " for this user, who may not read that folder"
	}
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
