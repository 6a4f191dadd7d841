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

// state is what all workers of a run hold alike, and what one gives to others when they meet.
type state struct {
	cfg        *Config
	log        *slog.Logger
	network    *model.Network // that the steps train
	method     method.Method
	training   *method.Training // what the method trains; its Plan is nil if the run has no test stage
	classes    *dataset.Split   // that are trained on
	inherited  trained.Classes  // that the weights were trained on when this process took them
	seenBefore split.Seen       // by the initial model
	form       metrix.Form
	steps      *step.Trainer // weights, statistics, the optimizer's state

	times timetable

	empty     bool     // the weights are yet to be loaded or received
	step      run.Step // updates done
	restored  bool     // the state comes from the output folder, or is the first; no step was done since
	evaluated bool     // rank 0 has evaluated this step
	lastLoss  scoring.Loss
	last      scoring.StepRecord // of the last step
	best      scoring.Selection  // every rank knows it, as any may have to save the next one
	products

	standIn        *snapshot // is saved as the best model of step 0, in place of the state at hand; nil for most runs
	faults         int       // how often it was not what others had, and may have been wrong
	doubt          string    // why this worker may be faulty, for people
	lastCheckpoint string    // address of the checkpoint that this process has last read or written

	download    *download // nil unless one is under way, or has not been taken
	downloading *sync.WaitGroup
	newest      run.Step // of the checkpoints that the workers knew when they last met
}

// initialize sets the state of a run that has not begun. It counts as empty until its weights are loaded.
func (s *state) initialize() error {
	s.forget()
	return s.training.Initialize()
}

// forget gives up the state.
func (s *state) forget() {
	s.empty = true
	s.step = 0
	s.evaluated = false
	s.restored = true
	s.last = scoring.StepRecord{}
	s.best = scoring.Selection{Best: -1}
	s.products = products{}
}

// reached is how far the run has come.
func (s *state) reached() rundir.Progress {
	return rundir.Progress{Step: s.step, Lines: s.lines, Final: s.evaluated && s.times.over(s)}
}

// parameterHash is the SHA-256 of parameters and proxies as they are saved, as hexadecimal digits; empty if a device that
// has them does not give them any more.
func (s *state) parameterHash() string {
	sum := sha256.New()
	err := s.steps.Averaged(s.step, func() error {
		now, err := s.steps.State()
		if err == nil {
			sum.Write(dtype.Bytes(s.training.Whole(now).Params))
			sum.Write(dtype.Bytes(now.Proxies))
		}
		return err
	})
	if err != nil {
		s.log.Warn("the weights cannot be read from the device", "error", err)
		return ""
	}
	return hex.EncodeToString(sum.Sum(nil))
}
