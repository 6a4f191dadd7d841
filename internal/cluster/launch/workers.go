package launch

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"os"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/cluster/telemetry"
	"github.com/metrixml/metrix/internal/devices"
	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/nccl"
	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/message/usererror"
	"github.com/metrixml/metrix/internal/results/claim"
)

// share is the part of a run's workers that this process supervises. A worker's slot is its local rank, from first to first+count-1.
// A task is one of the processes of a job, each of which has a share; the leading task also has the coordinator.
type share struct {
	count, first          int    // number of workers, and the first worker's local rank, which determines its GPU
	shared                bool   // other processes have workers on this machine
	quiet                 bool   // this task does not say what the workers compute with, since the leading task does
	logPrefix, namePrefix string // prefixes of the workers' logs, and of their names in the run, which differ from other processes'
	ports                 []int  // what each worker adds to the port of envHTTP; nil for its slot
}

// port is what the worker in a slot adds to the port of envHTTP.
func (s share) port(slot int) int {
	if s.ports == nil {
		return slot
	}
	return s.ports[slot-s.first]
}

// workers are the worker processes of a run that a task supervises. newWorkers makes them, begin starts them, and the goroutine
// supervise then waits for their exits and replaces them. This file has how a worker is started, and what is passed on from it.
type workers struct {
	share
	run       *Run
	cluster   *Cluster          // the NATS server and the coordinators' group, which the workers join
	args, env []string          // the arguments and the environment variables that all workers have in common
	note      func(event.Event) // shows an event to the user
	relayed   sync.Map          // the texts that relay has seen

	stop      func()               // asks the workers to write a checkpoint and leave; idempotent
	dismissed chan struct{}        // closed by stop
	cancel    context.CancelFunc   // kills the workers
	done      chan struct{}        // closed when supervise has ended
	lost      atomic.Pointer[loss] // nil until a worker is lost and not replaced
	reports   atomic.Int64         // number of progress events from the workers, a sign of life for the leader

	// The following fields belong to supervise until done is closed.
	startedCount int           // workers started so far, with replacements; it numbers their names
	restarts     int           // remaining restarts
	live         []*process    // the workers that are running
	exits        chan *process // receives each worker that has ended
	stopped      bool          // the workers have been sent SIGTERM
	stranded     bool          // no worker of the run can read its images
	unsavedStep  int64         // the last step of a worker that could not write its checkpoint
	err          error         // why the workers cannot continue

	hardwareMismatch string // why this machine's hardware does not fit the run
}

// loss describes the latest worker that was not replaced: how many workers are left, and how it ended.
type loss struct {
	left int
	err  error
}

// describe writes the workers' progress and losses into a task's claim, where the leader reads them.
func (w *workers) describe(task *claim.Holder) {
	task.Progress = w.reports.Load()
	if l := w.lost.Load(); l != nil {
		task.Workers, task.Fault = l.left, usererror.Sentence(l.err)
	}
}

// newWorkers prepares the workers, and begin starts them. note is called from other goroutines.
func newWorkers(r *Run, c *Cluster, own share, note func(event.Event)) *workers {
	// Unless the recipe states the threads, the workers share the run's cores evenly.
	threads := strconv.Itoa(cmp.Or(r.Recipe.Engine.Threads, min(max(1, r.cores()/own.count), cli.MaxThreads)))
	engineName := r.Recipe.Engine.Name
	// A worker that was given GPUs gets a GPU engine by name, so that it fails rather than falls back to the CPU.
	if len(r.Cards) > 0 && devices.OnGPU(r.Recipe) {
		engineName = engine.ForGPUs(engineName)
	}
	w := &workers{
		share: own, run: r, cluster: c, restarts: r.Restarts, note: note,
		exits: make(chan *process), dismissed: make(chan struct{}), done: make(chan struct{}),
		args: []string{
			"worker", "--group", c.group, "--run", string(r.ID), "--data", r.Data, "--out", r.Stored.Address(r.Out),
			// --engine and the empty --address are always given, since METRIX_ENGINE and METRIX_ADDRESS would otherwise apply.
			"--threads", threads, "--engine", engineName, "--address", "",
			"--timeout", r.Timeout.String(), "--checkpoint-every", r.CheckpointEvery.String(),
		},
		env: []string{"OMP_NUM_THREADS=" + threads, "METRIX_NATS=" + c.url}, // the URL may hold a token, and any user can read arguments
	}
	if r.Stored != nil { // The output is in an object store, so the workers need a local folder.
		w.args = append(w.args, "--scratch", r.Stored.Scratch())
	}
	// A number of devices that comes only from a default (JoinsGPUs) is passed on only if the recipe trains on GPUs.
	if r.Devices != "" && (!r.JoinsGPUs || devices.OnGPU(r.Recipe)) {
		w.args = append(w.args, "--devices", r.Devices)
	}
	// A worker's weight is its relative speed, by which it gets shards. The user's value takes precedence.
	if r.GPUsPerWorker > 1 && os.Getenv(envWeight) == "" {
		w.env = append(w.env, envWeight+"="+strconv.Itoa(r.GPUsPerWorker))
	}
	if r.Insecure {
		w.args = append(w.args, "--insecure")
	}
	if r.Transport != "" {
		w.args = append(w.args, "--transport", string(r.Transport))
	}
	// This restricts NCCL to the chosen network interface, unless the user has configured that.
	if interfaceName := nccl.OnlyInterface(r.NCCLInterface); interfaceName != "" {
		w.env = append(w.env, nccl.EnvInterface+"="+interfaceName)
	}
	w.stop = sync.OnceFunc(func() { close(w.dismissed) })
	return w
}

// start starts one more worker. Its slot determines which of the machine's GPUs it takes. The only worker on a machine takes a
// free GPU.
func (w *workers) start(slot int) error {
	name := fmt.Sprintf("%sworker-%d", w.logPrefix, w.startedCount)
	env := slices.Clone(w.env)
	inShare := slot - w.first // the worker's index among those of this process
	// Three things can choose the worker's GPU, and a later one overrides an earlier one. First, the worker derives it from its local
	// rank, which is its slot, or one of Cards if the run was given those GPUs. Second, FirstGPUs names it. Third, the placement
	// (gpus.go) does.
	if cards := w.run.Cards; len(cards) > 0 {
		env = append(env, devices.LocalRank+"="+strconv.Itoa(cards[inShare%len(cards)]))
	} else if w.count > 1 || w.shared {
		env = append(env, devices.LocalRank+"="+strconv.Itoa(slot))
	}
	if gpus := w.run.FirstGPUs; len(gpus) > 0 && os.Getenv(envDevice) == "" {
		env = append(env, envDevice+"="+strconv.Itoa(gpus[inShare%len(gpus)]))
	}
	env = append(env, w.run.placement.env(inShare, w.count)...)            // the last value of a variable counts
	if addr := nextAddress(os.Getenv(envHTTP), w.port(slot)); addr != "" { // Each worker serves its metrics on a port of its own.
		env = append(env, envHTTP+"="+addr)
	}
	if w.run.Metrics != nil { // This process serves metrics only as the process of a pod.
		env = append(env, cli.SupervisedEnv+"="+cli.InPod)
	}
	// This is set once a worker's GPUs have hung in a peer-to-peer transfer. Later workers then make none.
	withoutP2P := w.cluster.withoutP2P.Load()
	if withoutP2P {
		env = append(env, nccl.WithoutP2P)
	}
	// The process logs to a file in the output folder. Its events go to relay, and it is sent to w.exits when it ends.
	p, err := startProcess(name, w.run.Out, env, append(w.args, "--name", w.instance(name)), w.relay, w.exits, w.done)
	if err != nil {
		return err
	}
	p.slot = slot
	p.withoutP2P = withoutP2P
	w.startedCount++
	w.live = append(w.live, p)
	return nil
}

// relay shows the user an event from a worker, unless another worker has sent the same text. Progress events are only counted.
func (w *workers) relay(e event.Event) {
	if e.Code == event.Progress {
		w.reports.Add(1)
		return
	}
	_, isRepeated := w.relayed.LoadOrStore(e.Text, true)
	if isRepeated || slices.Contains(w.run.Shown, e.Text) { // Shown has the advice that the user has seen before the run.
		return
	}
	adviceCodes := []event.Code{event.GPUProblem, event.WrongPeerCopy, event.WrongSum, event.FasterNetwork, event.SlowTransport}
	// Advice, warnings and events with a topic come from every task. The remaining events describe the devices and the network, which
	// only the leading task shows (see quiet).
	switch {
	case slices.Contains(adviceCodes, e.Code):
		w.note(event.Advice(e.Text))
	case e.Code == event.Telemetry:
		w.note(event.Warn(e.Text))
	case e.Code == event.Incident:
		w.note(event.Mishap(e.Text))
	case e.Topic != "":
		w.note(e)
	case w.quiet:
		return
	case e.Code == event.Network, e.Code == event.Bandwidth:
		w.note(event.About("network", e.Text))
	default:
		w.note(event.About("device", e.Text))
	}
}

// These variables give workers their --http, --device, --devices and --weight. The user may have set them for that.
const (
	envHTTP    = "METRIX_HTTP"
	envDevice  = "METRIX_DEVICE"
	envDevices = "METRIX_DEVICES"
	envWeight  = "METRIX_WEIGHT"
)

// ServeMetrics serves this process's own progress at METRIX_HTTP, if that is set. It pauses while the process has workers, which then
// serve their metrics there. The process must be the only one at that address, as in a pod. end must be called.
func (s *Settings) ServeMetrics(ctx context.Context) (end func(), err error) {
	address := os.Getenv(envHTTP)
	if address == "" {
		return func() {}, nil
	}
	host, _ := os.Hostname() // only a label
	s.Metrics, err = telemetry.Supervise(ctx, address, host)
	if err != nil {
		return nil, err
	}
	return s.Metrics.Close, nil
}

// nextAddress returns addr with a port that is n higher, so that the workers of one machine get distinct ports from one address.
// It returns "" if addr has no fixed port number.
func nextAddress(addr string, n int) string {
	host, port, err := net.SplitHostPort(addr)
	basePort, parseErr := strconv.Atoi(port)
	if err != nil || parseErr != nil || basePort == 0 {
		return ""
	}
	return net.JoinHostPort(host, strconv.Itoa(basePort+n))
}

// instance is the unique name under which the worker with a local name joins the run. Without a prefix, the group's name serves.
func (w *workers) instance(name string) string {
	return cmp.Or(w.namePrefix, w.cluster.group) + "." + name
}
