package worker

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/eval/analysis"
	"github.com/metrixml/metrix/internal/eval/evaluate"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/optim"
	"github.com/metrixml/metrix/run"
	"github.com/metrixml/metrix/sampler"
)

// trainer takes a run from one step to the next. It outlives generations. Its parts can be read by themselves.
type trainer struct {
	state          // the state of the run
	out     output // writes to the output folder
	shown   shown  // the dashboard and TensorBoard
	figures        // this worker's own timings and counts

	sampler            *sampler.Sampler
	trainingGeneration *generation // the latest generation that has reached its training steps
	schedule           optim.Schedule
	findings           *evaluate.Findings // findings of the test stage, once it is done
	scored             *analysis.Scored   // the embeddings and results that rank 0 keeps for the report's error analysis; may be nil
	finished           bool               // the run has finished
	// this worker's role in the last generation that began
	standing standing
	// finds out whether this worker could write the output folder in place of rank 0
	probe       writeProbe
	collapse    collapse     // watches for a model that maps all images to one point
	activity    activity     // what the worker is doing now, for the run's status
	ncclHistory ncclHistory  // what the worker remembers of NCCL between generations
	instruments *instruments // metrics and traces
	progress    progress     // the counters that the watchdog reads
	onProgress  func(api.Progress)

	// worksAtStart says that the method does its work as a generation starts. A joining worker would make all workers repeat that work,
	// so it has to wait for the end of the run.
	worksAtStart bool
}

// newTrainer connects the parts of a trainer, and starts it.
func newTrainer(ctx context.Context, cfg *Config) (t *trainer, err error) {
	r := cfg.Recipe
	t = &trainer{schedule: r.NewSchedule(), onProgress: func(api.Progress) {}}
	if t.instruments, err = newInstruments(); err != nil {
		return nil, err
	}
	t.figures = figures{phases: newPhases(t.instruments.phase), waits: map[string]float64{}}
	m, training, err := t.newMethod(cfg)
	if err != nil {
		return nil, err
	}
	t.sampler = training.Sampler
	t.state = state{
		cfg: cfg, log: cfg.Logger, method: m, training: training, best: scoring.Selection{Best: -1},
		network: training.Network, form: training.Loss, classes: training.Train, steps: training.Steps, times: newTimetable(training),
		downloading: new(sync.WaitGroup),
	}
	t.out = output{state: &t.state, viewer: t}
	if cfg.images != nil {
		cfg.images.show = t.showPhases()
	}
	t.shown = newShown(t)
	return t, t.start(ctx)
}

// close completes the step log of a run that has not finished, waits for writes to a disk, and closes the replica.
func (t *trainer) close() error {
	t.closeDownloads()
	// owesLog says that this worker wrote the output last, and so must complete the step log. That is not needed after the run has finished.
	t.out.owesLog = t.out.owesLog && !t.finished
	if err := t.out.completeLog(); err != nil && !errors.Is(err, context.Canceled) {
		t.log.Warn("steps.jsonl may lack its last lines until the run is resumed", "error", err)
	}
	t.out.close()
	// A probe of the output folder may still be under way. The folder is closed first, so that it does not wait for an object store.
	if t.probe.running() {
		t.cfg.folder.Close()
		t.probe.await()
	}
	return t.steps.Close()
}

// figures are the timings and counts that a worker reports about its own part in a run.
type figures struct {
	phases    *phases
	trained   run.Step // steps done by this process
	trainTime time.Duration
	// seconds that the ring has waited for each rank
	waits       map[string]float64
	lateShare   float64 // fraction of the generation's time spent waiting for the previous rank
	generations int     // generations in which this worker has begun to train
	world       int     // number of ranks in the latest of them
	rate        rate
	lastLogTime time.Time // when a step was last logged
	slowNetwork networkWatch
	hostLoss    string // the warning that the loss is computed on the host instead of the GPUs, or empty
}
