package command

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/numeric/random"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/testenv"
)

// chaosJob is the processes of one run, whose output folder is on a share.
type chaosJob struct {
	*testing.T
	w      workspace
	random *random.Rand
	args   []string
	share  string // a symbolic link to disk
	disk   string
	tasks  []chaosTask
	drawn  map[string]int
}

type chaosTask struct {
	task
	ended chan struct{}
}

func (j *chaosJob) out() string { return filepath.Join(j.disk, "run") }

func (j *chaosJob) start() chaosTask {
	k := chaosTask{j.w.startTask(j.T, []string{"SLURM_JOB_ID=1"}, filepath.Join(j.share, "run"), j.args...), make(chan struct{})}
	go func() {
		defer close(k.ended)
		var info unix.Siginfo
		for unix.Waitid(unix.P_PID, k.Process.Pid, &info, unix.WEXITED|unix.WNOWAIT, nil) == unix.EINTR { // task.ends reaps it
		}
	}()
	return k
}

func (k chaosTask) over() bool {
	select {
	case <-k.ended:
		return true
	default:
		return false
	}
}

func (k chaosTask) workers() (pids []int) {
	lists, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", k.Process.Pid))
	for _, list := range lists {
		text, _ := os.ReadFile(list)
		for field := range strings.FieldsSeq(string(text)) {
			pid, _ := strconv.Atoi(field)
			pids = append(pids, pid)
		}
	}
	return pids
}

// stage is the folder of the run in progress.
func (j *chaosJob) stage() string {
	if rundir.Finished(j.out()) {
		return rundir.Refit(j.out())
	}
	return j.out()
}

// await waits until the job has logged some more lines, the last by both workers, and reports whether it is still training.
func (j *chaosJob) await(lines int) bool {
	count := func() (n, workers int) {
		for _, folder := range []string{j.out(), rundir.Refit(j.out())} {
			if records, _ := rundir.ReadJournal(folder); len(records) > 0 {
				n, workers = n+len(records), records[len(records)-1].Workers
			}
		}
		return n, workers
	}
	before, _ := count()
	require.Eventually(j, func() bool {
		n, workers := count()
		return slices.ContainsFunc(j.tasks, chaosTask.over) || n >= before+lines && workers == 2
	}, 3*time.Minute, 10*time.Millisecond, "the job hangs")
	return !slices.ContainsFunc(j.tasks, chaosTask.over)
}

// restart sends a signal to some tasks, and starts them again unless one had completed the job.
func (j *chaosJob) restart(signal syscall.Signal, tasks []chaosTask) {
	for _, k := range tasks {
		_ = k.Process.Signal(signal) // it may have ended
	}
	for _, k := range tasks {
		if _ = k.Wait(); k.ProcessState.ExitCode() != cli.ExitInterrupted && k.ProcessState.ExitCode() != -1 {
			k.ends(cli.ExitOK)
		}
		<-k.ended
	}
	for i, k := range tasks {
		if len(tasks) == len(j.tasks) || !rundir.Finished(j.stage()) { // a lone latecomer would wait for a second task
			tasks[i] = j.start()
		} else {
			j.tasks = slices.DeleteFunc(j.tasks, func(other chaosTask) bool { return other == k })
			return
		}
	}
}

// outage takes the disk for up to 7 s, which is longer than rank 0 keeps its place. Between two stages, no worker could start without it.
func (j *chaosJob) outage(take, give func()) {
	stage := j.stage()
	take()
	defer give()
	if !rundir.Finished(stage) {
		<-time.After(time.Duration(500+j.random.IntN(6500)) * time.Millisecond)
	}
}

func (j *chaosJob) mount(target string) {
	require.NoError(j, os.Symlink(target, j.share+".new"))
	require.NoError(j, os.Rename(j.share+".new", j.share))
}

// limit makes every write to a file fail beyond a size, as on a full disk.
func (j *chaosJob) limit(size uint64) {
	for _, k := range j.tasks {
		for _, pid := range append(k.workers(), k.Process.Pid) {
			_ = unix.Prlimit(pid, unix.RLIMIT_FSIZE, &unix.Rlimit{Cur: size, Max: unix.RLIM_INFINITY}, nil) // it may have ended
		}
	}
}

// befall draws a fault; one of the disk only if all workers have started.
func (j *chaosJob) befall(started bool) {
	i := j.random.IntN(len(j.tasks))
	faults := []struct {
		name string
		do   func()
	}{
		{"a worker is killed", func() {
			if pids := j.tasks[i].workers(); len(pids) > 0 {
				_ = syscall.Kill(pids[j.random.IntN(len(pids))], syscall.SIGKILL) // it may have ended
			}
		}},
		{"a task is killed", func() { j.restart(syscall.SIGKILL, j.tasks[i:i+1]) }},
		{"a task is stopped", func() { j.restart(syscall.SIGTERM, j.tasks[i:i+1]) }},
		{"all tasks are killed", func() { j.restart(syscall.SIGKILL, j.tasks) }},
		{"all tasks are stopped", func() { j.restart(syscall.SIGTERM, j.tasks) }},
		{"the disk is full", func() { j.outage(func() { j.limit(0) }, func() { j.limit(unix.RLIM_INFINITY) }) }},
		{"the disk is away", func() { j.outage(func() { j.mount(j.w.recipe) }, func() { j.mount(j.disk) }) }},
	}
	if !started {
		faults = faults[:5]
	}
	f := faults[j.random.IntN(len(faults))]
	j.Log(f.name, "in", filepath.Base(j.stage()))
	j.drawn[f.name]++
	j.drawn["all"]++
	f.do()
}

// Whatever befalls the processes and the disk of a job, it delivers the models of an undisturbed run, and no task ends with an error.
// This is one job, and make chaos asks for more; package worker has the faults of networks and coordinators.
func TestAnyFateIsTheSameJob(t *testing.T) {
	testenv.Long(t)
	faults, _ := strconv.Atoi(os.Getenv("METRIX_CHAOS_FAULTS"))
	faults = max(1, faults)
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	seed, _ := strconv.Atoi(cmp.Or(os.Getenv("METRIX_CHAOS_SEED"), fmt.Sprint(testenv.FirstSeed(t))))
	w, drawn := newWorkspace(t), map[string]int{}
	w.data = filepath.Join(w.dir, "photos") // without splits, so the model is refitted
	tiled(t, filepath.Join(w.data, "c%02d/%d.png"), 0, 20, 0, 6)
	refitted := []string{"--protocol=new", "--set=train.steps=50", "--set=train.eval_every_steps=20", "--set=train.checkpoint_every_steps=10", "--set=batch.classes=4"}
	kinds := [][]string{
		append([]string{"--set=optimizer.ema_decay=0.9"}, refitted...),
		append([]string{"--set=loss.form=arcface", "--set=mix.level=none", "--set=loss.sample_rate=0.6"}, refitted...),
		{"--protocol=both", "--set=model={arch: conv4, width: 8, head: residual, features: keep, search: auto}", "--set=mix.level=none", "--set=train.steps=60", "--set=train.eval_every_steps=20"},
	}
	quiet := map[int]string{}
	for ; drawn["all"] < faults && !t.Failed(); seed++ {
		kind, size := seed%len(kinds), 2-seed/len(kinds)%3/2 // every third job of a kind is a run on one machine
		if quiet[kind] == "" {
			quiet[kind] = filepath.Join(t.TempDir(), "run")
			w.train(t, append(kinds[kind], "--out", quiet[kind])...)
		}
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			j := &chaosJob{T: t, w: w, random: random.Of(uint64(seed), random.Test), share: filepath.Join(t.TempDir(), "share"), disk: t.TempDir(), drawn: drawn}
			j.args = append([]string{"--max-restarts=100", "--address=lo", fmt.Sprint("--tasks=", size), fmt.Sprint("--workers=", 2/size)}, kinds[kind]...)
			j.mount(j.disk)
			for range size {
				j.tasks = append(j.tasks, j.start())
			}
			if kind == 2 { // a head search logs no steps
				for range 3 {
					require.Eventually(t, func() bool { return j.tasks[0].over() || len(j.tasks[0].workers()) > 0 }, time.Minute, 10*time.Millisecond)
					if <-time.After(time.Duration(j.random.IntN(800)) * time.Millisecond); rundir.Finished(j.out()) {
						break
					}
					j.befall(false)
				}
			}
			for kind != 2 && j.await(3+j.random.IntN(15)) && !rundir.Finished(j.stage()) {
				j.befall(true)
			}
			require.Eventually(t, func() bool { return slices.ContainsFunc(j.tasks, chaosTask.over) }, 3*time.Minute, 10*time.Millisecond, "the job hangs")
			for _, k := range j.tasks {
				if k.over() {
					k.ends(cli.ExitOK)
				}
			}
			for _, folder := range []func(string) string{filepath.Clean, rundir.Refit} {
				want, err := rundir.ReadResult(folder(quiet[kind]))
				if err != nil && kind == 2 { // its refit is part of the search
					continue
				}
				require.NoError(t, err)
				got, err := rundir.ReadResult(folder(j.out()))
				require.NoError(t, err)
				require.Equal(t, []any{true, want.ParameterHash, want.Best.Step, want.Best.Metrics}, []any{got.Finished, got.ParameterHash, got.Best.Step, got.Best.Metrics})
			}
		})
	}
	t.Log(drawn)
}
