package selfcheck

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/engine/nccl"
	"github.com/metrixml/metrix/internal/machine/crash"
)

// metrix runs the program and returns its standard output. kill, unless it is nil, is polled; once it returns true, the program's
// workers get SIGKILL.
func (c *checker) metrix(ctx context.Context, kill func() bool, args ...string) ([]byte, error) {
	var out bytes.Buffer
	var cause crash.Cause
	cmd := exec.CommandContext(ctx, c.Program, args...)
	c.evidence = new(evidence)
	log := c.evidence.newProcessLog("metrix " + args[0])
	defer log.flush()
	cmd.Stdout, cmd.Stderr, cmd.WaitDelay = &out, io.MultiWriter(&cause, log), time.Second
	cmd.Env = c.environment()
	cmd.Cancel = func() error {
		killChildren(cmd.Process.Pid) // a worker that hangs would keep its GPU
		return cmd.Process.Kill()
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	done := make(chan error)
	go func() { done <- cmd.Wait() }()
	for {
		select {
		case <-time.After(20 * time.Millisecond):
			if kill != nil && kill() {
				killChildren(cmd.Process.Pid)
			}
		case err := <-done:
			if state := cmd.ProcessState; state != nil {
				c.peakBytes = int64(state.SysUsage().(*syscall.Rusage).Maxrss) << 10 // Maxrss is in KiB.
			}
			if err != nil {
				err = fmt.Errorf("%s (%w)", cmp.Or(cli.ErrorText("metrix", cause.String()), "the process ended without a message"), err)
			}
			return out.Bytes(), err
		}
	}
}

// environment returns the environment variables of the commands.
func (c *checker) environment() []string {
	env := os.Environ()
	if !nccl.IsSet(nccl.EnvP2P) { // A sum that hangs must fail its check, not be retried without peer-to-peer transfers.
		env = append(env, nccl.EnvP2P+"=0")
	}
	env = append(env, c.env...)
	if c.cache != "" {
		env = append(env, "XDG_CACHE_HOME="+c.cache)
	}
	return env
}

// killChildren sends SIGKILL to the children of a process. It finds them in /proc, since workers have process groups of their own.
func killChildren(parent int) {
	all, _ := filepath.Glob("/proc/[0-9]*/status")
	for _, file := range all {
		status, _ := os.ReadFile(file) // the process may have ended
		pid, err := strconv.Atoi(filepath.Base(filepath.Dir(file)))
		if err == nil && bytes.Contains(status, fmt.Appendf(nil, "\nPPid:\t%d\n", parent)) {
			_ = syscall.Kill(pid, syscall.SIGKILL)
		}
	}
}
