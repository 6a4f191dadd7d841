// Package rundir is the output folder of a run: which files it has, how they are read, and how they are written, each whole
// or not at all. The folder is on a disk, or in an object store, of which each process then has copies in a folder of its own.
//
// Workers write through a Writer. Commands only read, and bring the files here with a Mirror if they are in a store.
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
	recipeName      = "recipe.yaml"     // with every key
	splitName       = "split.json"      // which images train, validate and test
	logName         = "steps.jsonl"     // a StepRecord a line
	neighboursName  = "neighbours.json" // of sample queries, after the last evaluation
	predictionsName = "predictions.csv" // every query of the analysis below
	analysisName    = "analysis.json"   // errors and map for the report, once the run is finished
	resultName      = "result.json"     // once the run is finished
	reportName      = "report.html"
	manifestName    = "manifest.json" // of each checkpoint
	clusterName     = "cluster.json"  // where the coordinators of the run answer, while it goes on
)

// Its folders.
const (
	checkpointsName = "checkpoints"
	twinName        = "plain"         // the folder of the run without mixing that a recipe with compare asks for
	refitName       = "refit"         // that of the run on all images, after one that held some out
	bestName        = "best"          // the checkpoint that Selection has chosen
	segmentsName    = "steps.pending" // lines that the step log lacks so far
	coordinatorName = "coordinator"
	logsName        = "logs" // of the workers that metrix train has started
)

func JournalFile(out string) string { return filepath.Join(out, logName) }
func ResultFile(out string) string  { return filepath.Join(out, resultName) }
func ReportFile(out string) string  { return filepath.Join(out, reportName) }

func Checkpoints(out string) string { return filepath.Join(out, checkpointsName) }
func Best(out string) string        { return filepath.Join(out, bestName) }
func Coordinator(out string) string { return filepath.Join(out, coordinatorName) }
func Logs(out string) string        { return filepath.Join(out, logsName) }
func Refit(out string) string       { return vfs.Join(out, refitName) }
func Twin(out string) string        { return filepath.Join(out, twinName) }

// Holds reports whether a run was begun in a folder.
func Holds(out string) bool {
	for _, name := range []string{recipeName, coordinatorName, checkpointsName} {
		if _, err := os.Stat(disk.Fresh(filepath.Join(out, name))); err == nil {
			return true
		}
	}
	return false
}

// ReadRecipe reads the recipe of a run, which another program may have trained: see recipe.ParseStored.
func ReadRecipe(out string) (*recipe.Recipe, error) { return readRecipe(out, recipe.ParseStored) }

// readTrainable reads the recipe of a run that this program must be able to train.
func readTrainable(out string) (*recipe.Recipe, error) {
	return readRecipe(out, func(file string, src []byte) (*recipe.Recipe, error) { return recipe.Parse(file, src, nil) })
}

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
	err = readAt(ctx, address, recipeName, func(file string) (err error) {
		r, err = readTrainable(filepath.Dir(file))
		return err
	})
	return r, err
}

// Begun is ReadRecipe for who goes on with a run. It returns nil if there is no recipe, or one that a crash cut off: the
// checkpoints have it as well. A whole recipe that this release cannot read is an error, so that nobody replaces it.
func Begun(out string) (*recipe.Recipe, error) {
	r, err := readTrainable(out)
	if errors.As(err, new(*fs.PathError)) && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("output folder: %w", err)
	}
	if err != nil && hasWholeRecipe(out) {
		return nil, usererror.Mark(fmt.Errorf("%w; if a newer metrix has written this run, continue it with that one", err))
	}
	return r, nil
}

// hasWholeRecipe reports whether the recipe of a run reaches its last section, and ends with a line.
func hasWholeRecipe(out string) bool {
	text, _ := os.ReadFile(filepath.Join(out, recipeName)) // a missing one is not whole
	return bytes.Contains(text, []byte("\nengine:\n  ")) && bytes.HasSuffix(text, []byte("\n"))
}

// WriteRecipe writes the recipe of a run.
func WriteRecipe(out string, r *recipe.Recipe) error {
	path, text := filepath.Join(out, recipeName), r.Canonical()
	if old, _ := os.ReadFile(disk.Fresh(path)); bytes.Equal(old, text) { // so a new leader can take over while the disk is full
		return nil
	}
	if err := disk.WriteDurably(path, text); err != nil {
		return fmt.Errorf("output folder: %w", err)
	}
	return nil
}
