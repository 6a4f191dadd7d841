package launch

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/devices"
	"github.com/metrixml/metrix/internal/engine/nccl"
	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/results/claim"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/internal/testenv"
	"github.com/metrixml/metrix/recipe"
)

// full is a disk without room.
type full struct{}

func (full) Write([]byte) (int, error) { return 0, errors.New("no space left on device") }

// A worker's log on a full disk must not end the worker: an error here would close the pipe that it writes to.
func TestALogThatCannotBeWritten(t *testing.T) {
	w := &tailWriter{to: full{}}
	n, err := fmt.Fprintln(w, "hello")
	require.NoError(t, err)
	require.Equal(t, 6, n)
	require.Equal(t, "hello", w.crashCause())
}

func TestWorkersOfAMachineGetPortsOfTheirOwn(t *testing.T) {
	for addr, want := range map[string]string{":9090": ":9092", "127.0.0.1:80": "127.0.0.1:82", "[::1]:80": "[::1]:82", ":0": "", "": "", "9090": ""} {
		require.Equal(t, want, nextAddress(addr, 2), addr)
	}
}

// A worker that is stopped before it listens to signals is no failure: Ctrl-C in the first moments of a run.
func TestStoppedBeforeItListens(t *testing.T) {
	p := &process{cmd: exec.Command("sleep", "60")}
	require.NoError(t, p.cmd.Start())
	p.stop()
	require.Error(t, p.cmd.Wait())
	require.Equal(t, cli.ExitInterrupted, p.code())
}

// TestMain makes the test binary be a worker that waits to be stopped, or left alone, where it is started as one.
func TestMain(m *testing.M) {
	if os.Getenv(cli.SupervisedEnv) != "" {
		<-cli.Leashed()
		os.Exit(cli.ExitFailure)
	}
	os.Exit(testenv.Run(m))
}

// waiting is a cluster with a run that waits for two workers.
func waiting(t *testing.T) (*Cluster, *Run, api.Spec) {
	dir, r := t.TempDir(), recipe.Default()
	r.Workers = 2
	c, err := Start(t.Context(), Options{Out: dir, Volatile: true})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, c.Close()) })
	run, spec := &Run{ID: "tiny", Recipe: r, Out: dir}, api.Spec{Run: "tiny", MinWorkers: 2}
	require.NoError(t, run.create(t.Context(), c, spec))
	return c, run, spec
}

// A run waits only for the workers that are left, and not for ever.
func TestCensus(t *testing.T) {
	c, run, spec := waiting(t)
	w, ctx := newWorkers(run, c, share{count: 2}, nil), t.Context()
	c.job.(*oneTask).workers = w
	require.ErrorContains(t, run.checkWorkers(ctx, c, spec, c.status(ctx, run.ID), c.job.tasks(ctx, run), true), "0 of 2 workers")
	w.lost.Store(&loss{1, errors.New("worker-1 was killed")})
	require.NoError(t, run.checkWorkers(ctx, c, spec, c.status(ctx, run.ID), c.job.tasks(ctx, run), false))
	require.Equal(t, 1, c.status(ctx, run.ID).MinWorkers)
	w.lost.Store(&loss{0, errors.New("worker-0 was killed")})
	require.ErrorContains(t, run.checkWorkers(ctx, c, spec, c.status(ctx, run.ID), c.job.tasks(ctx, run), false), "worker-0 was killed")
}

// A worker that has dropped out of a waiting run is replaced after the timeout. One that is still starting is left alone.
func TestAWorkerThatHangsIsReplaced(t *testing.T) {
	c, run, _ := waiting(t)
	run.Timeout, run.Restarts = time.Minute, 1
	var notes []string
	w := newWorkers(run, c, share{count: 1}, func(e event.Event) { notes = append(notes, e.Line()) })
	defer close(w.done)
	require.NoError(t, w.start(0))
	w.killHungWorkers(t.Context(), time.Hour)
	w.live[0].joined = true
	w.killHungWorkers(t.Context(), time.Minute)
	require.Empty(t, notes)
	w.killHungWorkers(t.Context(), time.Second)
	require.Contains(t, notes[0], "starting a new worker")
	w.live[0].joined = true
	w.killHungWorkers(t.Context(), time.Hour)
	require.Empty(t, w.live)
	require.ErrorContains(t, w.err, "worker-1 has made no progress")
	require.ErrorIs(t, w.err, ErrNoRestarts)
}

func TestLostSteps(t *testing.T) {
	run, log := &Run{Out: t.TempDir()}, &tailWriter{to: full{}}
	require.Empty(t, run.lostSteps(t.Context(), 0))
	workerLog(log).Error("lost", event.Unsaved.Attr("300"))
	require.Contains(t, run.lostSteps(t.Context(), log.unsavedStep), "300 steps are lost")
	_, err := checkpoint.Save(rundir.Checkpoints(run.Out), checkpoint.Manifest{Step: 200}, map[string][]checkpoint.Tensor{"model": {{Name: "w", Shape: []int{1}, Data: []float32{1}}}}, 1)
	require.NoError(t, err)
	require.Contains(t, run.lostSteps(t.Context(), 300), "100 steps are lost")
	require.Empty(t, run.lostSteps(t.Context(), 200))
}

func TestInventory(t *testing.T) {
	tasks := []claim.Holder{{Host: "a", Workers: 2, GPUs: 4}, {Host: "a", Workers: 2}}
	require.Regexp(t, `4 worker.* 4 GPU\(s\)$`, inventory(tasks).Text)
	require.Contains(t, inventory(tasks[:1]).Text, "2 GPU(s) stay idle")
	require.NotContains(t, inventory(tasks[1:]).Text, "Warning")
	tasks[0].Devices = 2
	require.Contains(t, inventory(tasks).Text, "share GPUs")
}

func TestAConnectedTaskSeldomReadsTheFolder(t *testing.T) {
	c, _, _ := waiting(t)
	task := &Task{follower: follower{cluster: c, workersDone: make(chan struct{})}, lastRead: time.Now()}
	require.False(t, task.isTimeToRead())
	c.nc.Close()
	require.True(t, task.isTimeToRead())
}

// The user hears once where workers compute, and not what was said before the run.
func TestPlacementsAreRelayed(t *testing.T) {
	var notes []string
	told, fallback := devices.NoGPU+": no plugin", devices.NoGPU+`: "x" is broken`
	w := &workers{run: &Run{Settings: Settings{Shown: []string{told}}}, note: func(e event.Event) { notes = append(notes, e.Line()) }}
	log := workerLog(&tailWriter{to: full{}, relay: w.relay})
	for _, unused := range []string{"", told, fallback, fallback} {
		devices.Placement{Engine: "onednn", Precision: "f32", Unused: unused}.Log(log)
	}
	require.Equal(t, []string{"computing on the CPU with onednn in f32", "Note: " + fallback}, notes)
}

// workerLog is the logger of a supervised worker.
func workerLog(w *tailWriter) *slog.Logger {
	return slog.New(event.Forward(slog.NewTextHandler(w, nil), w))
}

// A pipe may deliver a line in pieces, and after any other output.
func FuzzEventsInALog(f *testing.F) {
	f.Add(`a "quoted" \ line [metrix:unsaved=x]`, uint8(9))
	f.Fuzz(func(t *testing.T, before string, size uint8) {
		w := &tailWriter{to: full{}, relay: func(event.Event) {}}
		want := event.Event{Code: event.TimedOut, Text: "in any words"}
		for piece := range slices.Chunk([]byte(before+"\n"+want.Tagged()+"\n"), 1+int(size)) {
			_, _ = w.Write(piece)
		}
		require.Equal(t, want, w.failure)
	})
}

// metrix doctor --train reads the code there.
func TestTheLogKeepsTheCodeOfAHungSum(t *testing.T) {
	var log strings.Builder
	w := &tailWriter{to: &log}
	hung := event.Event{Code: event.SumHung, Text: "it has hung"}
	fmt.Fprintln(w, hung.Tagged())
	require.Equal(t, hung, event.Parse(log.String()))
	require.Equal(t, hung.Text, w.crashCause())
}

// Restarts have no part in that.
func TestAWorkerWhoseFirstSumHangsStartsOnceMoreWithoutP2P(t *testing.T) {
	if nccl.IsSet(nccl.EnvP2P) {
		t.Skip("this machine's nccl.conf sets " + nccl.EnvP2P)
	}
	c, run, _ := waiting(t)
	var notes string
	hang := func(w *workers, withoutP2P bool) {
		p := &process{cmd: exec.Command("false"), tail: &tailWriter{to: full{}}, withoutP2P: withoutP2P}
		require.Error(t, p.cmd.Run())
		fmt.Fprintln(p.tail, event.Event{Code: event.SumHung, Text: "it has hung"}.Tagged())
		w.live = []*process{p}
		w.handleExit(t.Context(), p)
	}
	supervisor := func(restarts int) *workers {
		run.Restarts = restarts
		return newWorkers(run, c, share{count: 1}, func(e event.Event) { notes += e.Line() })
	}
	w := supervisor(0)
	hang(w, false)
	require.NoError(t, w.err)
	require.Contains(t, w.live[0].cmd.Env, nccl.WithoutP2P)
	require.True(t, w.live[0].withoutP2P)
	require.Contains(t, notes, "once more without peer-to-peer transfers")
	w.killAll()

	w = supervisor(3)
	hang(w, true)
	require.Empty(t, w.live)
	require.ErrorContains(t, w.err, "it has hung")

	t.Setenv(nccl.EnvP2P, "0")
	w = supervisor(3)
	hang(w, false)
	require.Empty(t, w.live, "the user has decided")
	require.ErrorContains(t, w.err, "it has hung")
}

func TestTheCodeOfAnErrorDecidesOnARestart(t *testing.T) {
	c, run, _ := waiting(t)
	run.Restarts = 1
	for e, restarted := range map[event.Event]int{{Code: event.TimedOut, Text: "in any words"}: 0, {Text: "a file named (--timeout)"}: 1} {
		w := newWorkers(run, c, share{count: 1}, func(event.Event) {})
		p := &process{cmd: exec.Command("false"), tail: &tailWriter{to: full{}}}
		require.Error(t, p.cmd.Run())
		fmt.Fprintln(p.tail, e.Tagged())
		w.live = []*process{p}
		w.handleExit(t.Context(), p)
		require.Len(t, w.live, restarted, e.Text)
		w.killAll()
	}
}
