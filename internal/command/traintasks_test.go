package command

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/results/claim"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/internal/testenv"
)

// task is a metrix train in a process of its own.
type task struct {
	*exec.Cmd
	t   *testing.T
	log string
}

func (w workspace) startTask(t *testing.T, env []string, out string, args ...string) task {
	t.Helper()
	trains(t)
	cmd := program(t, "metrix", append([]string{"train", w.recipe, "--data", w.data, "--out", out}, args...)...)
	log, err := os.CreateTemp(w.dir, "task-*.log")
	require.NoError(t, err)
	defer log.Close()
	cmd.Env, cmd.Stdout, cmd.Stderr = append(cmd.Env, env...), log, log
	require.NoError(t, cmd.Start())
	k := task{cmd, t, log.Name()}
	t.Cleanup(func() {
		_, _ = cmd.Process.Kill(), cmd.Wait()
		if t.Failed() {
			t.Logf("%v:\n%s", env, k.output())
		}
	})
	return k
}

// ofSlurm are the variables of a task of a job on one node.
func ofSlurm(job, rank, size int) []string {
	return strings.Fields(fmt.Sprintf("SLURM_JOB_ID=%d SLURM_STEP_NUM_NODES=1 SLURM_STEP_NUM_TASKS=%d SLURM_STEP_TASKS_PER_NODE=%[2]d SLURM_PROCID=%d SLURM_LOCALID=%[3]d", job, size, rank))
}

func (k task) output() string {
	text, _ := os.ReadFile(k.log)
	return string(text)
}

func (k task) ends(code int) string {
	k.t.Helper()
	_ = k.Wait()
	require.Equal(k.t, code, k.ProcessState.ExitCode(), k.output())
	return k.output()
}

func savedStep(out string) int64 {
	path, _, _ := checkpoint.Find(rundir.Checkpoints(out))
	step, _ := checkpoint.StepOf(filepath.Base(path))
	return step
}

// All tasks train both runs of a comparison, one of them speaks, and nothing of the job stays in the folder.
func TestTasksMakeOneRun(t *testing.T) {
	essential(t)
	w := newWorkspace(t)
	out, compare := filepath.Join(w.dir, "job"), "--set=compare=without_mixing"
	var all string
	for _, k := range []task{w.startTask(t, ofSlurm(1, 0, 2), out, compare, "--json"), w.startTask(t, ofSlurm(1, 1, 2), out, compare, "--json")} {
		all += k.ends(cli.ExitOK)
	}
	var got trainReport
	require.NoError(t, json.Unmarshal([]byte(all[strings.Index(all, "\n{"):]), &got), "one object, and nothing after it")
	want := w.train(t, "--out", filepath.Join(w.dir, "local"), compare, "--workers", "1")
	require.Equal(t, want.ParameterHash, got.ParameterHash)
	require.Equal(t, want.WithoutMixing.ParameterHash, got.WithoutMixing.ParameterHash)
	require.Equal(t, 2, got.World)
	require.FileExists(t, rundir.ReportFile(out))
	require.NoDirExists(t, filepath.Join(out, claim.Dir))
}

// On plain machines: the leading command is killed, another takes over with the workers that it has, and a new one joins. All are stopped
// as Slurm does it, twice. A job of another size finishes the run with the bits of an undisturbed one.
func TestTasksOutliveTheirLeader(t *testing.T) {
	testenv.Long(t)
	w := newWorkspace(t)
	out := filepath.Join(w.dir, "job")
	start := func(more ...string) task {
		return w.startTask(t, []string{"SLURM_JOB_ID=1"}, out, append([]string{"--tasks", "2", "--address", "lo", "--set", endless}, more...)...)
	}
	leader := start()
	require.Eventually(t, func() bool { return strings.Contains(leader.output(), "live page") }, time.Minute, 5*time.Millisecond)
	second := start()
	waitForStep(t, out, 5)
	require.NoError(t, leader.Process.Kill())
	waitForWorkers(t, out, 1)
	require.Contains(t, second.output(), "takes over")
	require.Eventually(t, func() bool { return strings.Contains(second.output(), "  step ") }, time.Minute, 5*time.Millisecond)
	require.Contains(t, second.output(), "the remaining workers go on")
	require.NotContains(t, second.output(), "from the beginning")
	require.Contains(t, start("--set", "seed=4").ends(cli.ExitUsage), "seed is 4 instead of 3", "it ends nobody else")
	third := start()
	waitForWorkers(t, out, 2)
	logs, err := os.ReadDir(rundir.Logs(out))
	require.NoError(t, err)
	require.Len(t, logs, 3, "no worker was started again")

	for _, k := range []task{second, third, second, third} {
		require.NoError(t, k.Process.Signal(syscall.SIGTERM))
	}
	second.ends(cli.ExitInterrupted)
	third.ends(cli.ExitInterrupted)
	require.EqualValues(t, lastStep(t, out), savedStep(out))

	steps := fmt.Sprint("--set=train.steps=", lastStep(t, out)+3)
	require.Contains(t, w.startTask(t, ofSlurm(2, 0, 1), out, steps, "--workers", "1").ends(cli.ExitOK), "continuing from")
	got, err := rundir.ReadResult(out)
	require.NoError(t, err)
	require.Equal(t, w.train(t, "--out", filepath.Join(w.dir, "local"), steps, "--workers", "1").ParameterHash, got.ParameterHash)
}

func TestWrongInputInOneTaskEndsAll(t *testing.T) {
	w := newWorkspace(t)
	for wrong, args := range [][]string{{"--set", "optimiser.lr=1"}, {"--data", "nowhere"}} {
		out := filepath.Join(w.dir, fmt.Sprint(wrong))
		for _, k := range []task{w.startTask(t, ofSlurm(1, wrong, 2), out, append(args, "--set", endless)...), w.startTask(t, ofSlurm(1, 1-wrong, 2), out, "--set", endless)} {
			require.Regexp(t, "optimiser|nowhere", k.ends(cli.ExitUsage))
		}
	}
	require.Contains(t, w.startTask(t, ofSlurm(1, 0, 2), "").ends(cli.ExitUsage), "give --out")
}

// A pod whose run diverges fails its Job, since a replacement would compute the same.
func TestAPodThatDivergesIsNotReplaced(t *testing.T) {
	w := newWorkspace(t)
	pod := w.startTask(t, nil, filepath.Join(w.dir, "job"), "--in-pod", "--address=lo", "--set", endless,
		"--set=optimizer.name=sgd", "--set=optimizer.lr=1000", "--set=optimizer.weight_decay=0.9", "--set=schedule.name=constant")
	require.Contains(t, pod.ends(cli.ExitUsage), "no longer finite")
}

// A job that trains outlives a mistaken command with its --out.
func TestAHealthyJobIsNotEnded(t *testing.T) {
	w := newWorkspace(t)
	out, flags := filepath.Join(w.dir, "job"), []string{"--tasks", "2", "--address", "lo", "--set", endless}
	tasks := []task{w.startTask(t, nil, out, flags...), w.startTask(t, nil, out, flags...)}
	waitForStep(t, out, 1)
	for _, wrong := range [][]string{{"--tasks", "3", "--set", "optimizer.lr=0.5"}, {"--address", "127.0.0.77"}} {
		w.startTask(t, nil, out, append(flags, wrong...)...).ends(cli.ExitUsage)
	}
	claims := filepath.Join(out, claim.Dir)
	outcomes, err := filepath.Glob(filepath.Join(claims, "*", "outcome-*"))
	require.NoError(t, err)
	require.Empty(t, outcomes)
	waitForStep(t, out, lastStep(t, out)+3)
	for _, k := range tasks {
		require.NoError(t, k.Process.Signal(syscall.SIGTERM))
	}
	require.Regexp(t, `2 task.* 2 worker.* 0 GPU`, tasks[0].ends(cli.ExitInterrupted)+tasks[1].ends(cli.ExitInterrupted))
}

// The others train without a task that was lost before the last one arrived.
func TestATaskLostBeforeTheLastArrives(t *testing.T) {
	w := newWorkspace(t)
	out := filepath.Join(w.dir, "job")
	first, lost := w.startTask(t, ofSlurm(1, 0, 3), out), w.startTask(t, ofSlurm(1, 1, 3), out)
	require.Eventually(t, func() bool {
		arrived, _ := filepath.Glob(filepath.Join(out, claim.Dir, "*", "task-*"))
		return len(arrived) == 2
	}, time.Minute, 5*time.Millisecond)
	require.NoError(t, lost.Process.Kill())
	lost.ends(-1)
	w.startTask(t, ofSlurm(1, 2, 3), out).ends(cli.ExitOK)
	first.ends(cli.ExitOK)
}

func TestTooFewTasks(t *testing.T) {
	w := newWorkspace(t)
	require.Contains(t, w.startTask(t, ofSlurm(1, 0, 2), filepath.Join(w.dir, "job"), "--timeout", "1s").ends(cli.ExitFailure), "only 1 of 2 tasks")
}

// Other users of a machine can reach the ports of a run, but not read its folder's secrets. Its owner can ask for a checkpoint.
func TestALocalRunIsItsOwnersAlone(t *testing.T) {
	w := newWorkspace(t)
	out := filepath.Join(w.dir, "run")
	k := w.startTask(t, nil, out, "--set", endless)
	waitForStep(t, out, 1)
	c, err := rundir.ReadCluster(out)
	require.NoError(t, err)
	_, err = nats.Connect(c.NATS[strings.IndexByte(c.NATS, '@')+1:])
	require.ErrorIs(t, err, nats.ErrAuthorization)
	page := regexp.MustCompile(`(http://[^/]+/)\S+`).FindStringSubmatch(k.output())
	for url, want := range map[string]int{page[0]: http.StatusOK, page[1]: http.StatusForbidden, page[1] + "neighbours/0/0": http.StatusForbidden} {
		r, err := http.Get(url)
		require.NoError(t, err)
		_, _ = io.Copy(io.Discard, r.Body)
		require.NoError(t, r.Body.Close())
		require.Equal(t, want, r.StatusCode, url)
	}
	http.DefaultClient.CloseIdleConnections()

	require.Zero(t, savedStep(out))
	require.NoError(t, k.Process.Signal(syscall.SIGUSR1))
	require.Eventually(t, func() bool { return savedStep(out) > 0 }, time.Minute, 5*time.Millisecond)
	require.NoError(t, k.Process.Signal(syscall.SIGTERM))
	k.ends(cli.ExitInterrupted)
}

// Workers that were started by hand own their folder, write checkpoints by the clock, and the last one saves what it has.
func TestByHandWorkersOwnTheirFolder(t *testing.T) {
	w := newWorkspace(t)
	c, out := startByHand(t, w, 1), filepath.Join(w.dir, "run")
	flags := []string{"--set", endless, "--min-workers", "2"}
	first := c.worker("w0", out, append(flags, "--checkpoint-every", "1s")...)
	require.Eventually(t, func() bool {
		s, err := c.client.Status(t.Context())
		return err == nil && len(s.Runs) == 1 && len(s.Runs[0].Members) == 1
	}, time.Minute, 5*time.Millisecond)
	second := c.worker("w1", out, flags...)
	require.Eventually(t, func() bool { return savedStep(out) > 0 }, time.Minute, 5*time.Millisecond)

	text, _, _, err := execute(NewMetrix(), "status", out, "--json")
	require.NoError(t, err)
	var s api.Status
	require.NoError(t, json.Unmarshal([]byte(text), &s))
	require.Len(t, s.Runs[0].Members, 2)
	for _, args := range [][]string{{"train", w.recipe, "--resume"}, {"worker", "--recipe", w.recipe, "--nats", c.url, "--run", "other"}} {
		_, _, code, err := execute(NewMetrix(), append(args, "--data", w.data, "--out", out, "--set", endless)...)
		require.ErrorContains(t, err, "a run is active in "+out+" (a worker of run tiny on ")
		require.Equal(t, cli.ExitUsage, code)
	}

	require.NoError(t, c.coordinators["c0"].Process.Kill()) // so the survivor cannot become rank 0
	waitForStep(t, out, lastStep(t, out)+3)
	require.NoError(t, first.Process.Kill())
	require.NoError(t, second.Process.Signal(syscall.SIGTERM))
	require.Error(t, second.Wait())
	require.EqualValues(t, lastStep(t, out), savedStep(out))
}

// A job whose run has the name of another one has not succeeded.
func TestByHandTheResultIsElsewhere(t *testing.T) {
	w := newWorkspace(t)
	c, out := startByHand(t, w, 1), filepath.Join(w.dir, "run")
	flags := []string{"--set", "train.steps=3", "--min-workers", "1"}
	require.NoError(t, c.worker("w0", out, flags...).Wait())
	_, _, code, err := execute(NewWorker(), append(flags, "--nats", c.url, "--recipe", w.recipe, "--data", w.data, "--out", out+"-again")...)
	require.Equal(t, cli.ExitUsage, code)
	require.ErrorContains(t, err, "its result is not in "+out+"-again; its last checkpoint is "+out+"/checkpoints")
	require.ErrorContains(t, err, "metrix runs remove tiny")

	for range 2 { // the workers of a Job take another name, and find it again
		require.NoError(t, c.worker("w1", out+"-again", append(flags, "--rename", "--set", "seed=4")...).Wait())
	}
	result, err := rundir.ReadResult(out + "-again")
	require.NoError(t, err)
	require.Regexp(t, `^tiny-[0-9a-f]{6}$`, result.Run)
}

func TestByHandNobodyWaitsForever(t *testing.T) {
	w := newWorkspace(t)
	_, _, code, err := execute(NewWorker(), "--run", "r", "--nats", "nats://"+freeAddresses(t, 1)[0], "--wait-for-coordinator", "10ms")
	require.Equal(t, cli.ExitFailure, code)
	require.ErrorContains(t, err, "cannot connect to NATS")

	c, out := startByHand(t, w, 1), filepath.Join(w.dir, "run")
	_, _, code, err = execute(NewWorker(), "--nats", c.url, "--recipe", w.recipe, "--data", w.data, "--out", out, "--timeout", "500ms")
	require.Equal(t, cli.ExitFailure, code)
	require.ErrorContains(t, err, "only 1 of the 2 workers")

	flags := []string{"--run", "second", "--set", endless, "--timeout", "10s"}
	survivor, victim := c.worker("w0", out, flags...), c.worker("w1", out, flags...)
	waitForStep(t, out, 3)
	require.NoError(t, c.coordinators["c0"].Process.Kill())
	require.NoError(t, victim.Process.Kill())
	require.Error(t, survivor.Wait())
	require.Equal(t, cli.ExitFailure, survivor.ProcessState.ExitCode())
	require.EqualValues(t, lastStep(t, out), savedStep(out))
}
