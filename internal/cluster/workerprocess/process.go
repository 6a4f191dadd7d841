// Package workerprocess is the process around package worker. It connects to NATS, finds the recipe, the images and the engine of a
// run, and trains. It separates errors that a retry can fix from errors that the user must correct.
//
// A worker is either supervised, that is started by metrix train or run inside another program, or standalone, as in a Kubernetes Job.
//
// A run has up to two stages: the training, and the refit, which trains the selected model again with the held-out images as a
// run of its own. A job (package job) is a recipe with its images and their split; a Job with a capital is Kubernetes'. A claim is
// a lease on the output folder (package claim). A context named waiting also ends when the worker is asked to stop, so it bounds
// waits, while ctx lets the worker finish its writes. An error marked with cli.Usage is one that the user must correct.
package workerprocess

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"os/signal"
	"runtime/debug"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/metrixml/metrix/allreduce"
	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/cluster/credentials"
	"github.com/metrixml/metrix/internal/cluster/runspec"
	"github.com/metrixml/metrix/internal/cluster/telemetry"
	"github.com/metrixml/metrix/internal/devices"
	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/multidevice"
	"github.com/metrixml/metrix/internal/engine/nccl"
	"github.com/metrixml/metrix/internal/eval/split"
	"github.com/metrixml/metrix/internal/job"
	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/message/progress/counters"
	"github.com/metrixml/metrix/internal/models/hub"
	"github.com/metrixml/metrix/internal/models/trained"
	"github.com/metrixml/metrix/internal/numeric/processors"
	"github.com/metrixml/metrix/internal/results/claim"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/recipe"
	"github.com/metrixml/metrix/worker"
)

// Process is a worker with the values of its flags, which `metrix help worker` explains.
type Process struct {
	// NATS is the server's URL, TLS the folder of the certificates, Group the name of the group of coordinators, and HTTP the address
	// for metrics and probes.
	NATS, TLS, Group, HTTP string
	Address                string        // the interface, IP address or host name at which other workers reach this one
	Insecure               bool          // connections to other machines may be unencrypted
	Transport              cli.Transport // how gradients travel between workers
	// WaitForGroup bounds the waits for NATS and for a coordinator at the start. Timeout bounds a wait without a step; 0 is no limit.
	WaitForGroup, Timeout time.Duration
	CheckpointEvery       time.Duration // the longest time between two checkpoints; 0 leaves them to the recipe

	Run, File  string         // the name of the run, and the file of its recipe
	Set        []string       // overrides keys of the file
	Recipe     *recipe.Recipe // the recipe from File and Set; nil to join an existing run
	Rename     bool           // give the run another name if its own is taken by a run with another output folder
	MinWorkers int            // workers that must have joined before training starts; 0 for the recipe's number
	Fetching   hub.Progress   // shows the download of a pretrained model

	Data, Out, Scratch string // the dataset, the output folder, and a local folder for temporary files
	Cache              int64  // GiB of local disk for images from an object store

	Name, Host, Engine string        // the names of this worker, its machine and the engine
	Threads, Device    int           // the number of cores, and the index of the GPU
	Devices            devices.Count // the number of GPUs
	Weight             float64       // speed relative to the other workers; a faster worker gets more shards

	log           *slog.Logger
	inHostProgram bool          // the worker runs inside another program, whose signals and runtime settings it leaves alone
	cameLate      bool          // the run had finished before this worker came
	ownIP         netip.Addr    // the IP address that Address names; zero if Address is empty
	engine        engine.Engine // nil until it is opened
	gpus          []int         // the GPUs that the engine has opened
	datasets      *split.Opener // opens the dataset and its split
	foundDataset  string        // the dataset that resolve has found: Data, or File if that names a dataset

	notes       *rundir.Notes // the warnings and other events that a standalone worker has logged, kept for the report
	trainsRefit bool          // this worker trains the refit, which has no warnings of its own
	wroteResult bool          // this worker wrote the result of the stage that it trained
	leftLast    bool          // no other worker had the output folder when this one stopped or failed
}

// Work takes part in the run until that is over, or a signal comes.
func (p *Process) Work(ctx context.Context) error {
	p.log = cli.NewLogger(os.Stderr)
	// The supervisor reads events, such as warnings, as tagged lines on stderr. The default logger forwards its events too.
	if cli.Supervised() {
		p.log = slog.New(event.Forward(p.log.Handler(), os.Stderr))
		event.ForwardDefault(os.Stderr)
	}
	p.fillInNames()
	// The garbage collector is tuned while the worker runs, unless the user has set it. Go gets seven eighths of a container's memory.
	if os.Getenv("GOGC") == "" {
		previous := debug.SetGCPercent(cli.GCPercent)
		defer debug.SetGCPercent(previous)
	}
	if limit := devices.ReadMachine(os.DirFS("/")).LimitBytes; limit > 0 && os.Getenv("GOMEMLIMIT") == "" {
		previous := debug.SetMemoryLimit(int64(limit / 8 * 7))
		defer debug.SetMemoryLimit(previous)
	}
	// The first signal closes stop, after which the worker writes a checkpoint. A signal that insists ends ctx.
	ctx, stop, release := cli.Interrupts(ctx)
	defer release()
	ctx, cancel := cli.Until(ctx, cli.Leashed()) // ends when the parent process is gone
	defer cancel()

	// Problems of the telemetry are logged as warnings. Attr marks a log record as an event, here without a subject.
	tel := telemetry.Install(ctx, "worker", p.Name, func(text string) { p.log.Warn(text, event.Telemetry.Attr("")) })
	defer tel.Shutdown()
	// The metrics are registered now, because a worker can read data for long before it joins its run.
	if _, err := counters.New(); err != nil {
		return err
	}
	// connections is nil until connectAndTrain has reached NATS, and the readiness probe fails until then.
	var connections atomic.Pointer[[2]*nats.Conn]
	// The server has the metrics and the probes. If it cannot listen at optionalAddress, the worker does without it.
	server, err := p.serve(tel, func() error { return checkConnected(connections.Load()) }, optionalAddress())
	if err != nil {
		return cli.Usage(err)
	}
	if server != nil {
		defer server.Close()
	}
	return p.connectAndTrain(ctx, stop, &connections)
}

// WorkInside is Work for a supervised worker in the process of another program. Closing stop takes the place of a signal.
func (p *Process) WorkInside(ctx context.Context, stop <-chan struct{}, log *slog.Logger) error {
	p.log, p.inHostProgram = log, true
	p.fillInNames()
	return p.connectAndTrain(ctx, stop, new(atomic.Pointer[[2]*nats.Conn]))
}

// fillInNames gives p.Host and p.Name their defaults if they are empty.
func (p *Process) fillInNames() {
	host, err := os.Hostname() // in a container, this is the container's name
	if err != nil {
		host = "unknown"
	}
	p.Host = cmp.Or(p.Host, host)
	p.Name = cmp.Or(p.Name, fmt.Sprintf("%s-%d-%d", host, os.Getpid(), time.Now().UnixNano()))
}

// connectAndTrain connects to NATS, and takes part in the run and in its refit. It publishes its two connections in connections, for
// the readiness probe. The control connection is for the coordinators and the other for the ring, so that heartbeats do not queue
// behind gradients.
func (p *Process) connectAndTrain(ctx context.Context, stop <-chan struct{}, connections *atomic.Pointer[[2]*nats.Conn]) error {
	certs, err := credentials.Load(p.TLS, credentials.Worker)
	if err != nil {
		return cli.Usage(err)
	}
	p.ownIP, err = p.ownAddress(ctx)
	if err != nil {
		return err
	}
	log := p.log
	// NCCL takes its network interface from the environment, which prepareNCCL sets by --address.
	if err := p.prepareNCCL(ctx); err != nil {
		return err
	}
	unwatch, err := certs.Watch(log.Warn) // This warns before the certificate expires.
	if err != nil {
		return err
	}
	defer unwatch()
	waiting, cancel := cli.Until(ctx, stop)
	defer cancel()
	// Another process may have left its listing of the dataset in the output folder.
	p.datasets = &split.Opener{Listed: p.Out}
	defer p.datasets.Close()
	p.notes = new(rundir.Notes)
	// resolve sets p.Out and, if the worker was given a recipe, p.Recipe and p.Run.
	if err := p.resolve(waiting); waiting.Err() != nil {
		return cli.ErrInterrupted
	} else if err != nil {
		return err
	}
	options := p.natsOptions(certs)
	starting, cancel := context.WithTimeout(waiting, p.WaitForGroup)
	defer cancel()
	var conns [2]*nats.Conn
	for i, purpose := range []string{" control", " ring"} {
		if conns[i], err = cli.AwaitNATS(starting, log.Info, p.NATS, p.Name+purpose, options...); err != nil {
			return err
		}
		defer conns[i].Close()
	}
	connections.Store(&conns)
	control, ringConn := conns[0], conns[1]
	// connectedCtx is like waiting, but also ends if the server closes one of the connections for good.
	connectedCtx, cancel := cli.WhileOpen(waiting, control, ringConn)
	defer cancel()
	client := api.Dial(control, p.Group)
	// execute calls the function for each stage, with a copy of p that has the stage's run, recipe and output folder. j is nil if
	// stage.cameLate is set.
	err = p.execute(ctx, connectedCtx, client, func(stage *Process, j *job.Job) (err error) {
		if !stage.cameLate {
			err = stage.train(ctx, j, client, connectedCtx.Done(), log, ringConn, certs)
		}
		// The run may also have finished while this worker got ready.
		if stage.cameLate || errors.Is(err, api.ErrRunOver) && stage.runIsFinished(ctx, client) {
			log.Info("the run has already finished, so nothing is trained; use another --run to train again", "run", stage.Run)
			// The finished run may be another job's of the same name, whose result is not in this output folder. The nil says that
			// this worker has no result of its own.
			return stage.checkResultIsHere(ctx, client, nil, log)
		}
		return err
	})
	if lost := context.Cause(connectedCtx); errors.Is(lost, cli.ErrClosed) {
		return lost
	}
	return err
}

// checkConnected is the readiness probe: it returns an error unless both NATS connections are up. The worker need not be in a run.
func checkConnected(connections *[2]*nats.Conn) error {
	if connections == nil {
		return errors.New("waiting for NATS")
	}
	for _, nc := range connections {
		if !nc.IsConnected() {
			return errors.New("NATS is not connected")
		}
	}
	return nil
}

// train takes part in one stage until it is over, or until stop is closed.
func (p *Process) train(ctx context.Context, j *job.Job, client *api.Client, stop <-chan struct{}, log *slog.Logger, ringConn *nats.Conn, certs *credentials.Credentials) (err error) {
	waiting, cancel := cli.Until(ctx, stop)
	defer cancel()

	// Open the engine, and configure the worker.
	cfg, err := p.config(j, client)
	if err == nil {
		cfg.Refusal, err = p.checkStoredBasis(waiting, cfg)
	}
	switch {
	case waiting.Err() != nil:
		return cli.ErrInterrupted
	case runspec.OtherHardware(err) != "": // The worker's CPU, GPU or library rounds differently from the run's.
		return p.hardwareError(ctx, client, log, err)
	case err != nil:
		return err
	}
	cfg.Host, cfg.Logger = p.Host, log
	cfg.OnResult = func() { p.wroteResult = true }
	// Ring keeps the ring all-reduce even if each worker has a machine of its own.
	cfg.Ring = p.Transport == cli.TransportNATS
	cfg.NCCL = p.Transport == cli.TransportNCCL
	// The connector calls abort if gradients would leave the machine unencrypted.
	ctx, abort := context.WithCancelCause(ctx)
	defer abort(nil)
	cfg.Connect = p.connector(ringConn, certs, log, abort)

	// Open the output folder, and claim it. If it is in an object store, cfg.Kept is that store, and the worker gets a local folder too.
	release, err := p.keepRemotely(ctx, cfg)
	if err != nil {
		return cli.Usage(err)
	}
	defer func() { err = errors.Join(err, release()) }()
	// The run may have been begun with another recipe while this worker got ready.
	if err := runspec.StillOurs(waiting, client, cfg.Run, cfg.Recipe); err != nil {
		return err
	}
	// claimCtx ends when another run takes the folder, and when the claim is released.
	claimCtx, unclaim, err := p.claim(ctx, waiting, client, cfg.Kept)
	if waiting.Err() != nil && err != nil {
		return cli.ErrInterrupted
	} else if err != nil {
		// An object store's rejection of the credentials or the bucket becomes a usage error, unless the run has begun.
		return p.markStoreRefusal(waiting, client, err)
	}
	// leavesEarly says that a standalone worker ends before its run has finished. The last such worker writes the run's report.
	leavesEarly := false
	defer func() {
		unclaim()
		// isAbandoned looks for the claims of any process, so this worker's own must be gone by now.
		p.leftLast = leavesEarly && p.isAbandoned(ctx, cfg.Kept)
	}()

	// Train.
	stopSignals := p.checkpointOnSignal(cfg)
	defer stopSignals()
	// watch sets cfg.Stop, which stops the worker when waiting ends, or after --timeout without a step.
	stalled, unwatch := p.watch(waiting, client, cfg) // stalled returns an error if --timeout has stopped the worker.
	defer unwatch()
	// An engine may check its GPUs before the first step. The timeout and a request to stop apply to that check too.
	boundGPUCheck(cfg.Engine, p.Timeout, waiting.Done())
	log.Info("worker ready", "run", cfg.Run, "name", cfg.Name, "engine", cfg.Engine.Description(), "threads", cfg.Threads)
	if !p.inHostProgram {
		defer processors.Spare(cfg.Threads)()
	}
	// If a GPU fails, worker.Run may hang in a call to another. untilGPUFails then abandons it, and returns that GPU's error.
	result, err := untilGPUFails(cfg.Engine, func() (*scoring.Result, error) { return worker.Run(claimCtx, *cfg) })
	if err == nil {
		return p.checkResultIsHere(claimCtx, client, result, log)
	}
	// A worker that the run has refused has not taken part, and so must not write the run's report.
	isRefused := errors.Is(err, worker.ErrOtherRecipe) || errors.Is(err, api.ErrUnfit) || runspec.OtherHardware(err) != ""
	leavesEarly = !isRefused && !p.supervised()
	// If worker.Run was abandoned, perhaps within an all-reduce, NCCL's warnings may tell why.
	if result == nil && cfg.NCCL {
		new(nccl.Warnings).CopyTo(log)
	}
	return p.explainFailure(claimCtx, waiting, client, log, err, stalled())
}

// checkpointOnSignal makes SIGUSR1 ask the worker for a checkpoint, until stop is called. A host program keeps its signals.
func (p *Process) checkpointOnSignal(cfg *worker.Config) (stop func()) {
	signals := make(chan os.Signal, 1)
	if !p.inHostProgram {
		signal.Notify(signals, syscall.SIGUSR1)
	}
	// The worker calls this after every step.
	cfg.Checkpoint = func() bool {
		select {
		case <-signals:
			return true
		default:
			return false
		}
	}
	return func() { signal.Stop(signals) }
}

// explainFailure turns the error of worker.Run into that of the process. ctx is the context that worker.Run had, whose cause
// tells why it was cancelled. stallErr is not nil if --timeout has stopped the worker.
func (p *Process) explainFailure(ctx, waiting context.Context, client *api.Client, log *slog.Logger, err, stallErr error) error {
	switch {
	// Another run has taken the folder, or gradients would have left the machine unencrypted. The cause says more than err.
	case errors.As(context.Cause(ctx), new(*claim.Taken)), errors.Is(context.Cause(ctx), allreduce.ErrUnencrypted):
		return cli.Usage(context.Cause(ctx))
	// A stop because of --timeout must precede the next case, which would call it an interruption.
	case errors.Is(err, worker.ErrStopped) && stallErr != nil:
		return stallErr
	// The worker was asked to stop. It may then also have given up on a call that hangs on its GPUs.
	case errors.Is(err, worker.ErrStopped), errors.Is(err, multidevice.ErrHung) && waiting.Err() != nil:
		return cli.ErrInterrupted
	case runspec.OtherHardware(err) != "":
		return p.hardwareError(ctx, client, log, err)
	// No retry can fix these: the pretrained model cannot be used, or the worker does not match the run.
	case errors.Is(err, trained.ErrPretrained), errors.Is(err, worker.ErrOtherRecipe), errors.Is(err, api.ErrUnfit):
		return cli.Usage(err)
	}
	return p.markStoreRefusal(ctx, client, err)
}

// hardwareError is the error of a worker whose hardware does not fit the run. For a standalone worker it is no usage error, since
// a replacement on another machine may fit. If the run has other workers, Misplaced adds cli.ErrElsewhere to it.
func (p *Process) hardwareError(ctx context.Context, client *api.Client, log *slog.Logger, refusal error) error {
	text := runspec.OtherHardware(refusal)
	if p.supervised() {
		log.Error(text, event.OtherHardware.Attr(""))
		return cli.Usage(errors.New(text))
	}
	s, _ := p.status(ctx, client) // Without a status, the worker ends as if it were alone.
	return runspec.Misplaced(text, s)
}
