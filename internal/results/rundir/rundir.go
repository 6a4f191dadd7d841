// Package rundir manages the output folder of a run: which files it has, how they are read, and how each is written atomically.
// The folder is on a disk or in an object store, and an "address" is its path or its URL. With a store, each process has copies
// of the files in a local folder of its own.
//
// Workers write through a Writer. Commands only read, and download the files with a Mirror if they are in a store.
//
// The step log, or journal, has a line of JSON for each training step and each evaluation. In an object store, its newest lines
// may lie in segments, which are small objects beside it.
//
// The best model is the network of the best evaluation so far, without the optimiser's state. A batch is here not a batch of images, but
// the files that a worker writes together. A writer is behind if the folder has a later checkpoint than its state. The twin of
// a run is the same recipe without mixup, and its refit trains the selected model again with the held-out images; each is a run in a
// subfolder. A claim is a lease by which a run keeps others out of its folder (package claim).
//
// A Writer appends log lines and stores batches in the background, by rules that are safe for any number of writers. Whatever another node
// writes is read through disk.Fresh, which bypasses the caches of an NFS client. Readers ignore unknown keys, so a new key changes no file's version.
//
// Object stores can neither append nor rename, so output is staged locally. A checkpoint's manifest is written last and deleted first.
//
// The step log has no owner: writers merge their lines into it (journal.go). In an object store, that is a conditional write, and a long log
// grows by segments that are compacted now and then (segments.go). On a disk, a new writer replaces the file by a compare-and-swap of renames,
// and then appends to it.
package rundir

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/metrixml/metrix/internal/message/usererror"
	"github.com/metrixml/metrix/internal/storage/disk"
	"github.com/metrixml/metrix/internal/storage/vfs"
	"github.com/metrixml/metrix/recipe"
)

// The files of an output folder.
const (
	recipeName      = "recipe.yaml"     // the resolved recipe, with every key
	splitName       = "split.json"      // which images train, validate and test
	journalFileName = "steps.jsonl"     // the step log, or journal: one StepRecord per line
	neighboursName  = "neighbours.json" // neighbours of sample queries, after the last evaluation
	predictionsName = "predictions.csv" // the prediction for every query of analysis.json
	analysisName    = "analysis.json"   // the retrieval errors and the map of embeddings for the report, once the run is finished
	resultName      = "result.json"     // written once the run is finished
	reportName      = "report.html"
	manifestName    = "manifest.json" // in the folder of each checkpoint
	clusterName     = "cluster.json"  // how to reach the run's coordinators, while it is active
)

// The subfolders of an output folder.
const (
	checkpointsName = "checkpoints"
	twinName        = "plain"         // the run without mixup that a recipe with compare asks for
	refitName       = "refit"         // the run on all images, after a run that held some out
	bestName        = "best"          // the best model, as a checkpoint
	segmentsName    = "steps.pending" // the segments: lines that the step log lacks so far
	coordinatorName = "coordinator"   // the state of the run's own coordinator
	logsName        = "logs"          // logs of the workers that metrix train has started
)

// These functions return the paths of the files and subfolders of an output folder. out is a local path. Only Refit also takes the
// address of a folder in an object store.
func JournalFile(out string) string { return filepath.Join(out, journalFileName) }
func ResultFile(out string) string  { return filepath.Join(out, resultName) }
func ReportFile(out string) string  { return filepath.Join(out, reportName) }

func Checkpoints(out string) string { return filepath.Join(out, checkpointsName) }
func Best(out string) string        { return filepath.Join(out, bestName) }
func Coordinator(out string) string { return filepath.Join(out, coordinatorName) }
func Logs(out string) string        { return filepath.Join(out, logsName) }
func Refit(out string) string       { return vfs.Join(out, refitName) }
func Twin(out string) string        { return filepath.Join(out, twinName) }

// Holds reports whether a run was begun in a local folder, which then has a recipe, a coordinator's state or checkpoints.
func Holds(out string) bool {
	for _, name := range []string{recipeName, coordinatorName, checkpointsName} {
		if _, err := os.Stat(disk.Fresh(filepath.Join(out, name))); err == nil {
			return true
		}
	}
	return false
}

// ReadRecipe reads the recipe of a run for those who only use its results. Another program may have trained the run, with parts that
// this one lacks (recipe.ParseStored). Callers that train use Begun or FetchRecipe.
func ReadRecipe(out string) (*recipe.Recipe, error) { return readRecipe(out, recipe.ParseStored) }

// readTrainableRecipe reads the recipe of a run that this program must be able to train. It applies no overrides.
func readTrainableRecipe(out string) (*recipe.Recipe, error) {
	return readRecipe(out, func(file string, src []byte) (*recipe.Recipe, error) { return recipe.Parse(file, src, nil) })
}

// readRecipe reads the recipe file of a local folder with parse. A file that cannot be read gives an *fs.PathError.
func readRecipe(out string, parse func(file string, src []byte) (*recipe.Recipe, error)) (*recipe.Recipe, error) {
	path := filepath.Join(out, recipeName)
	src, err := os.ReadFile(disk.Fresh(path))
	if err != nil {
		return nil, err
	}
	return parse(path, src)
}

// FetchRecipe reads the recipe of a run that this program trains, on a disk or in an object store.
func FetchRecipe(ctx context.Context, address string) (r *recipe.Recipe, err error) {
	// readAt passes the local path of the file, or of a temporary copy if the folder is in an object store.
	err = readAt(ctx, address, recipeName, func(file string) (err error) {
		r, err = readTrainableRecipe(filepath.Dir(file))
		return err
	})
	return r, err
}

// Begun returns the recipe with which the run in a folder was begun, for callers that continue it. It returns nil and no error if there
// is no recipe, or one that a crash has cut off: the checkpoints have the recipe as well.
// A complete recipe that this release cannot read is an error, so that nobody replaces it.
func Begun(out string) (*recipe.Recipe, error) {
	r, err := readTrainableRecipe(out)
	unreadable := errors.As(err, new(*fs.PathError)) && !errors.Is(err, fs.ErrNotExist) // such as a file without permission
	if unreadable {
		return nil, fmt.Errorf("output folder: %w", err)
	}
	if err != nil && hasWholeRecipe(out) { // Mark makes the error one that the user must fix.
		return nil, usererror.Mark(fmt.Errorf("%w; if a newer metrix has written this run, continue it with that one", err))
	}
	// Any other error means that the file is missing or cut off, and r is then nil.
	return r, nil
}

// hasWholeRecipe reports whether the recipe file of a run reaches its last section, engine, and ends with a newline. It relies on
// the order in which Recipe.Canonical writes the sections.
func hasWholeRecipe(out string) bool {
	text, _ := os.ReadFile(filepath.Join(out, recipeName)) // a missing file is not whole
	return bytes.Contains(text, []byte("\nengine:\n  ")) && bytes.HasSuffix(text, []byte("\n"))
}

// WriteRecipe writes the recipe of a run into a local folder, with every key. The file is written whole or not at all.
func WriteRecipe(out string, r *recipe.Recipe) error {
	path, text := filepath.Join(out, recipeName), r.Canonical()
	// An unchanged recipe is not rewritten, so that a task can take over the lead of a job even while the disk is full.
	if old, _ := os.ReadFile(disk.Fresh(path)); bytes.Equal(old, text) {
		return nil
	}
	if err := disk.WriteDurably(path, text); err != nil {
		return fmt.Errorf("output folder: %w", err)
	}
	return nil
}
