package command

import (
	"fmt"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/cli"
)

func TestAJobResumesUnlessThatIsTurnedOff(t *testing.T) {
	w := newWorkspace(t)
	for _, size := range []int{1, 2} {
		out := filepath.Join(w.dir, fmt.Sprint("run", size))
		job := func(id, code int, flags ...string) (output string) {
			var tasks []task
			for rank := range size {
				tasks = append(tasks, w.startTask(t, ofSlurm(id, rank, size), out, append(flags, "--workers=1")...))
			}
			for _, k := range tasks {
				output += k.ends(code)
			}
			return output
		}
		job(1, cli.ExitOK, "--set=train.steps=1", "--resume=false")
		require.Contains(t, job(2, cli.ExitUsage, "--set=train.steps=2", "--resume=false"), "already contains a run")
		require.Contains(t, job(3, cli.ExitOK, "--set=train.steps=2"), "continuing from")
	}
}

func TestANewLeaderContinuesARunThatMustBeNew(t *testing.T) {
	w := newWorkspace(t)
	out := filepath.Join(w.dir, "job")
	flags := []string{"--tasks=2", "--address=lo", "--resume=false", "--set", endless}
	leader := w.startTask(t, nil, out, flags...)
	require.Eventually(t, func() bool { return strings.Contains(leader.output(), "live page") }, time.Minute, 5*time.Millisecond)
	second := w.startTask(t, nil, out, flags...)
	waitForStep(t, out, 1)
	require.NoError(t, leader.Process.Kill())
	require.Eventually(t, func() bool { return strings.Contains(second.output(), "  step ") }, 2*time.Minute, 5*time.Millisecond)
	require.NoError(t, second.Process.Signal(syscall.SIGTERM))
	require.Contains(t, second.ends(cli.ExitInterrupted), "with --resume")
}
