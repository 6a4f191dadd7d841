package command

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/results/rundir"
)

// Coordinators of an earlier version are replaced one by one, while workers of this one train; the run has the bits of an
// undisturbed one. A killed coordinator shows under leaders of both versions. A worker of the earlier version is refused.
//
// make upgrade-check builds the earlier programs. Without them, this version replaces itself.
func TestRollingUpgrade(t *testing.T) {
	earlier := func(name string, args ...string) *exec.Cmd {
		if folder := os.Getenv("METRIX_EARLIER"); folder != "" {
			return exec.Command(filepath.Join(folder, name), args...)
		}
		return program(t, name, args...)
	}
	w := newWorkspace(t)
	c := startGroup(t, w, 3, func(args ...string) *exec.Cmd { return earlier("coordinator", args...) })
	out := filepath.Join(w.dir, "run")
	flags := []string{"--set", endless, "--min-workers", "2"}
	a, b := c.worker("w0", out, flags...), c.worker("w1", out, flags...)
	waitForStep(t, out, 5)
	c.killAndRestartLeader()
	for _, id := range []string{"c0", "c1", "c2"} {
		old := c.coordinators[id]
		require.NoError(t, old.Process.Signal(syscall.SIGTERM))
		require.NoError(t, old.Wait())
		c.coordinators[id] = program(t, "coordinator", old.Args[1:]...)
		c.launch(c.coordinators[id], id+"-new")
		c.awaitListing(allAnswer)
		c.killAndRestartLeader()
		waitForStep(t, out, lastStep(t, out)+5)
	}
	require.Equal(t, os.Getenv("METRIX_EARLIER") == "", c.admits(earlier("worker"), out))
	c.requireUndisturbed(out, a, b)
}

const allAnswer = `^(c\d +\S+ +(leads|follows)\n){3}$`

// awaitListing waits until the output of metrix coordinators matches a pattern.
func (c *byHand) awaitListing(pattern string) {
	c.t.Helper()
	require.EventuallyWithT(c.t, func(try *assert.CollectT) {
		text, _, _, err := execute(NewMetrix(), "coordinators", "--nats", c.url)
		assert.NoError(try, err)
		assert.Regexp(try, pattern, text)
	}, time.Minute, 50*time.Millisecond)
}

// killAndRestartLeader requires that the next leader lists the killed one as unreachable, until it is back.
func (c *byHand) killAndRestartLeader() {
	c.t.Helper()
	id := c.leader()
	killed := c.coordinators[id]
	require.NoError(c.t, killed.Process.Kill())
	require.Error(c.t, killed.Wait())
	c.awaitListing(id + ` +\S+ +unreachable`)
	again := exec.Command(killed.Path, killed.Args[1:]...)
	again.Env = killed.Env
	c.coordinators[id] = again
	c.launch(again, fmt.Sprint(id, "-after-", killed.Process.Pid))
	c.awaitListing(allAnswer)
}

// admits starts a third worker of a program, and reports whether it has trained some steps. Otherwise it must be refused for its version.
func (c *byHand) admits(cmd *exec.Cmd, out string) bool {
	c.t.Helper()
	var log bytes.Buffer
	cmd.Args = append(cmd.Args, "--nats", c.url, "--run", "tiny", "--data", c.w.data, "--out", out, "--threads", "1")
	cmd.Stderr = &log
	require.NoError(c.t, cmd.Start())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_ = cmd.Wait() // the exit code is checked below
	}()
	stop := func() {
		_ = cmd.Process.Kill() // it may have ended
		<-ended
	}
	defer stop()
	joined := false
	require.Eventually(c.t, func() bool {
		records, _ := rundir.ReadJournal(out) // the next attempt reads it again
		joined = len(records) > 5 && records[len(records)-5].Workers == 3
		select {
		case <-ended:
			return true
		default:
			return joined
		}
	}, 2*time.Minute, 50*time.Millisecond)
	stop()
	if !joined {
		require.Equal(c.t, cli.ExitUsage, cmd.ProcessState.ExitCode(), log.String())
		require.Regexp(c.t, "run one version of the program everywhere|recipe of run tiny.* (has no key|version is)", log.String())
	}
	return joined
}
