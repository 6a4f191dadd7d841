package launch

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/cluster/runspec"
	"github.com/metrixml/metrix/internal/cluster/telemetry"
	"github.com/metrixml/metrix/internal/devices"
	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/numeric/processors"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/recipe"
	"github.com/metrixml/metrix/run"
)

// The defaults of Settings.
const (
	Timeout         = 10 * time.Minute
	CheckpointEvery = 15 * time.Minute
)

// Settings are the flags that say how workers are run, whatever they train.
type Settings struct {
	Restarts        int    // how many workers that died are replaced
	Devices         string // value of each worker's --devices; empty for one device
	JoinsGPUs       bool   // Devices comes not from a flag, but from a default that holds only if xla trains the run
	SplitsGPUs      bool   // in the runs that this task leads, each GPU has its own worker despite JoinsGPUs
	Timeout         time.Duration
	CheckpointEvery time.Duration
	Transport       cli.Transport // empty leaves it to the workers' environment
	Insecure        bool          // gradients and images may reach a NATS server on another machine unencrypted
	NCCLInterface   string        // network interface of a stated --address, if the workers use NCCL
	Cores           int           // cores for all workers of this process; 0 for all that it may use

	Metrics *telemetry.Supervisor // serves this process's metrics, and pauses while it has workers; may be nil

	Beside    bool // other runs have workers on this machine
	FirstRank int  // with Beside, the first worker's local rank, which determines its port and, without Cards, its GPU
	// Cards are the GPUs that the workers take in turn. A worker that cannot open its GPU then fails, and does not use the CPU.
	Cards []int
	// FirstGPUs lists the first GPU of each worker of a task, in turn. If it is empty, the workers' local ranks decide.
	FirstGPUs []int
	// Shown is the advice that the user has seen already, and need not get from the workers again.
	Shown []string

	InJob         bool // a launcher or scheduler has started this process
	Replaceable   bool // this process is a pod, which its Job may replace on another machine
	GPUs          int  // GPUs that this task adds to its job's count
	GPUsPerWorker int  // also each worker's weight, so that workers get shards in proportion to their GPUs
	NodeGPUs      int  // GPUs that the launcher gives all tasks of this node; 0 if it does not say
	Separate      bool // the launcher's other tasks train other runs, so this one keeps to its share whatever GPUs it sees

	// placement is the plan of which GPUs the workers take (gpus.go).
	placement
}

// NATSOptions returns the options of a connection to a server that the user has named. That connection carries the dashboard's
// sample images.
func (s Settings) NATSOptions() []nats.Option { return cli.GuardNATS(s.Insecure, s.Transport) }

func (s Settings) cores() int {
	if s.Cores > 0 {
		return s.Cores
	}
	return processors.Cores()
}

// Run is one run of a Cluster.
type Run struct {
	Settings
	ID     run.ID
	Recipe *recipe.Recipe
	Data   string         // folder of the images
	Out    string         // the output folder on this machine
	Stored *rundir.Mirror // nil unless Out is the local copy of a folder in an object store
	Steps  int64          // number of steps of the whole run
	Resume bool           // the run continues from the contents of Out
}

// Screen displays the progress of a run.
type Screen interface {
	Update(s *api.RunStatus, steps int64) // s is nil while the status is unknown
	Note(e event.Event)
}

// shared is a Screen that several goroutines may use.
type shared struct {
	sync.Mutex
	Screen
}

func (s *shared) Update(status *api.RunStatus, steps int64) {
	s.Lock()
	defer s.Unlock()
	s.Screen.Update(status, steps)
}

func (s *shared) Note(e event.Event) {
	s.Lock()
	defer s.Unlock()
	s.Screen.Note(e)
}

// ErrStopped says that the workers were asked to stop, and have.
var ErrStopped = errors.New("the run was stopped")

// Train trains the run to its end and returns what rank 0 reported. Once stop is closed, the workers write a checkpoint and stop.
func (t *Run) Train(ctx context.Context, stop <-chan struct{}, c *Cluster, show Screen) (*scoring.Result, error) {
	// c.job is the tasks that supervise the workers: those of a launcher, or this process alone (oneTask).
	spec := api.Spec{Run: t.ID, Resume: t.Resume}
	// A resume may replace the run's recipe by one that continues it.
	if t.Resume {
		if err := t.forgetOtherISA(ctx, c); err != nil {
			return nil, err
		}
		if err := t.replace(ctx, c.Client, &spec); err != nil {
			return nil, err
		}
	}
	if c.job.complete(t) { // the run finished under an earlier leader
		return rundir.ReadResult(t.Out)
	}
	// The tasks of a launcher have planned their GPUs on arrival. A run on one machine does it here.
	if _, alone := c.job.(*oneTask); alone && t.Recipe.Workers > 1 && devices.TakesGPUs(t.Recipe) {
		t.place(ctx, t.localShare())
	}
	tasks := c.job.tasks(ctx, t)
	show = &shared{Screen: show}
	// Only the first run of a cluster tells the user its tasks and GPUs.
	if !c.inventoryShown {
		c.inventoryShown = true
		t.announce(c.withoutStale(tasks), show)
	}
	// The run starts when all workers have joined, but it can use no more workers than its batch has shards.
	spec.MinWorkers = max(1, min(workersOf(tasks), t.Recipe.Batch.Shards))
	if err := t.create(ctx, c, spec); err != nil {
		return nil, err
	}
	// assign makes the tasks start their workers.
	workersEnded, err := c.job.assign(ctx, t, show)
	if err != nil {
		return nil, err
	}
	// follow blocks until the run is over or stopped, and dismiss turns its error into the outcome.
	followErr := t.follow(ctx, stop, workersEnded, c, spec, show)
	if err := c.job.dismiss(ctx, t, followErr, show); err != nil {
		return nil, err
	}
	return rundir.ReadResult(t.Out)
}

// create creates the run in the coordinator, and writes its recipe to the output folder.
func (t *Run) create(ctx context.Context, c *Cluster, spec api.Spec) error {
	if err := runspec.CreateRun(ctx, c.Client, t.Recipe, spec); err != nil {
		return err
	}
	if err := rundir.Make(t.Out); err != nil {
		return err
	}
	if err := rundir.WriteRecipe(t.Out, t.Recipe); err != nil {
		return err
	}
	// Push does nothing if Stored is nil.
	return t.Stored.Push(ctx)
}
