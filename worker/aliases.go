package worker

import (
	"github.com/metrixml/metrix/internal/models/trained"
	"github.com/metrixml/metrix/internal/models/weights"
	"github.com/metrixml/metrix/internal/results/history"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/model"
	"github.com/metrixml/metrix/recipe"
)

// Package scoring knows the results of a run, package rundir its output folder, and package trained what a run can begin from. These are the names for programs
// that use this package alone.
type (
	Evaluation = scoring.Evaluation
	Loss       = scoring.Loss
	Result     = scoring.Result
	StepRecord = scoring.StepRecord
)

// ErrPretrained says that the weights that a recipe names cannot be taken, by no worker.
var ErrPretrained = trained.ErrPretrained

// CheckpointDir is the folder of a run's checkpoints.
func CheckpointDir(out string) string { return rundir.Checkpoints(out) }

// FindCheckpoint returns the checkpoint that a folder stands for: itself, the newest in it, or, of a run's
// output folder, the best, or else the newest. Of an address in an object store it returns the path of a copy.
func FindCheckpoint(folder string) (string, error) { return rundir.FindCheckpoint(folder) }

// LoadNetwork fills the parameters and statistics of a network from a checkpoint folder.
func LoadNetwork(path string, n *model.Network, params, buffers []float32) error {
	return trained.LoadNetwork(path, n, params, buffers)
}

// LoadPretrained fills the parameters and statistics of a network from what the model of a recipe names.
func LoadPretrained(m recipe.Model, n *model.Network, params, buffers []float32) (weights.Report, error) {
	return trained.LoadPretrained(m, n, params, buffers)
}

// ReadJournal reads the step log of an output folder, without lines that are damaged.
func ReadJournal(out string) ([]StepRecord, error) { return rundir.ReadJournal(out) }

// ReadResult reads the result of the run in an output folder.
func ReadResult(out string) (*Result, error) { return rundir.ReadResult(out) }

// ResultSoFar reads the result of the run in an output folder, or, if it is not finished, what its step log tells.
func ResultSoFar(out string) (*Result, error) { return rundir.ResultSoFar(out) }

// ReadNeighbours reads the sample neighbours of the last evaluation of the run in an output folder.
func ReadNeighbours(out string) (*history.Neighbours, error) { return rundir.ReadNeighbours(out) }

// CourseOf is the course of the run in an output folder, by its step log.
func CourseOf(out string) (*history.Run, error) { return rundir.ReadHistory(out) }
