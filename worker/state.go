package worker

import (
	"crypto/sha256"
	"encoding/hex"
	"log/slog"
	"sync"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/eval/split"
	"github.com/metrixml/metrix/internal/models/trained"
	"github.com/metrixml/metrix/internal/numeric/dtype"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/train/method"
	"github.com/metrixml/metrix/internal/train/step"
	"github.com/metrixml/metrix/metrix"
	"github.com/metrixml/metrix/model"
	"github.com/metrixml/metrix/run"
)

// state is what all workers of a run hold alike, and what one worker gives to the others when they meet. It also has
// what this worker needs to load, check and save that state, which is its own.
type state struct {
	// These fields say what is trained, and how.
	cfg        *Config
	log        *slog.Logger
	network    *model.Network // the network that the steps train
	method     method.Method
	training   *method.Training // what the method trains; its Plan is nil if the run has no test stage
	classes    *dataset.Split   // the training split, with its classes
	inherited  trained.Classes  // classes that the weights had been trained on when this process loaded them
	seenBefore split.Seen       // the data that the initial model has seen in earlier training
	form       metrix.Form      // the form of the loss
	steps      *step.Trainer    // computes the steps, and holds the weights, the statistics and the optimizer's state

	times timetable // when evaluations and checkpoints are due, and when the run is over

	// These fields say how far the run has come.
	empty     bool     // the weights are yet to be loaded or received
	step      run.Step // the number of updates that are done
	restored  bool     // no step was done since the state was initialised or loaded from the output folder
	evaluated bool     // rank 0 has evaluated this step
	lastLoss  scoring.Loss
	last      scoring.StepRecord // the record of the last step
	best      scoring.Selection  // model selection; every rank tracks it, since any may have to save the next best model
	products                     // what is to be written to the output folder, such as the lines of the step log

	// The remaining fields are this worker's own.
	standIn        *snapshot // saved as the best model of step 0, in place of the current state; nil for most runs
	faults         int       // how often this state differed from other workers' and may have been the wrong one
	faultSuspicion string    // message that says why this worker may be faulty
	lastCheckpoint string    // address of the checkpoint that this process has last read or written

	download             *download       // the checkpoint that is being downloaded or is yet to be used; nil if there is none
	downloading          *sync.WaitGroup // counts the goroutines that download a checkpoint
	newestCheckpointStep run.Step        // step of the newest checkpoint that the workers knew when they last met
}

// initialize sets the state of a run that has not begun. It counts as empty until its weights are loaded.
func (s *state) initialize() error {
	s.forget()
	return s.training.Initialize()
}

// forget discards the state, and marks it as empty.
func (s *state) forget() {
	s.empty = true
	s.step = 0
	s.evaluated = false
	s.restored = true
	s.last = scoring.StepRecord{}
	s.best = scoring.Selection{Best: -1} // no model is the best yet
	s.products = products{}
}

// reached returns how far the run has come. The progress is final once the last step has been evaluated.
func (s *state) reached() rundir.Progress {
	return rundir.Progress{Step: s.step, Lines: s.lines, Final: s.evaluated && s.times.over(s)}
}

// parameterHash returns the SHA-256 of the parameters and proxies as they are saved, in hexadecimal. It returns "" if they can no longer
// be read from the device.
func (s *state) parameterHash() string {
	sum := sha256.New()
	// If the run averages its weights, the averages are what is saved. Whole adds the part of the network that the steps leave out.
	err := s.steps.Averaged(s.step, func() error {
		views, err := s.steps.State()
		if err == nil {
			sum.Write(dtype.Bytes(s.training.Whole(views).Params))
			sum.Write(dtype.Bytes(views.Proxies))
		}
		return err
	})
	if err != nil {
		s.log.Warn("the weights cannot be read from the device", "error", err)
		return ""
	}
	return hex.EncodeToString(sum.Sum(nil))
}
