package launch

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"syscall"
	"time"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/results/rundir"
)

// process is a supervised child.
type process struct {
	name  string
	slot  int // its number among the workers of this machine; a replacement has that of the one it replaces
	log   string
	cmd   *exec.Cmd
	leash io.WriteCloser
	tail  *tailWriter

	withoutP2P bool // the supervisor has turned off its peer-to-peer transfers

	joined  bool          // it was seen among the members of the run
	overdue time.Duration // for how long it has been expected to exit, or to join again
}

// startProcess starts this executable again with args. Its output goes to its log in the folder out, and relay gets its
// engines.Placement. Once it has ended it is sent to exits, unless abandoned is closed.
func startProcess(name, out string, env, args []string, relay func(event.Event), exits chan<- *process, abandoned <-chan struct{}) (*process, error) {
	exe, err := os.Executable()
	if err != nil {
		return nil, fmt.Errorf("finding this program to start %s: %w", name, err)
	}
	file, err := rundir.OpenLog(out, name)
	if err != nil {
		return nil, fmt.Errorf("log of %s: %w", name, err)
	}
	p := &process{name: name, log: file.Name(), tail: &tailWriter{to: file, relay: relay}}
	p.cmd = exec.Command(exe, args...)
	p.cmd.Env = slices.Concat(os.Environ(), []string{cli.SupervisedEnv + "=1"}, env) // the last value of a variable counts
	p.cmd.Stdout, p.cmd.Stderr = p.tail, p.tail
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // the terminal's Ctrl-C is the parent's to hand on
	if p.leash, err = p.cmd.StdinPipe(); err == nil {
		err = p.cmd.Start()
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("starting %s: %w", name, err), file.Close())
	}
	go func() {
		_ = p.cmd.Wait() // the exit code says it
		p.tail.flush()
		_ = file.Close()
		select {
		case exits <- p:
		case <-abandoned:
		}
	}()
	return p, nil
}

// code is the exit code of a process that is done, -1 if a signal ended it. One that was asked to stop before it could
// listen was interrupted like any other.
func (p *process) code() int {
	if s, ok := p.cmd.ProcessState.Sys().(syscall.WaitStatus); ok && (s.Signal() == syscall.SIGTERM || s.Signal() == syscall.SIGHUP) {
		return cli.ExitInterrupted
	}
	return p.cmd.ProcessState.ExitCode()
}

// stop asks the process to leave; kill ends it. Both are harmless once it is done.
func (p *process) stop() { _ = p.cmd.Process.Signal(syscall.SIGTERM) }
func (p *process) kill() { _ = p.cmd.Process.Kill() }
