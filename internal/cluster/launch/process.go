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
	name string
	slot int // index among the workers of this machine; a replacement inherits it
	log  string
	cmd  *exec.Cmd
	// leash is the child's standard input. It closes when this process ends, which tells the child that its supervisor is gone.
	leash io.WriteCloser
	tail  *tailWriter

	withoutP2P bool // the supervisor has turned off its peer-to-peer transfers

	joined  bool          // the worker was seen among the members of the run
	overdue time.Duration // how long the worker has been expected to exit or to rejoin
}

// startProcess starts this executable again with args. The child's output goes to its log in the folder out, and relay gets the
// events in that output (see tailWriter). Once the child has ended it is sent to exits, unless abandoned is closed.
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
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // Ctrl-C in the terminal reaches only the parent, which passes it on
	if p.leash, err = p.cmd.StdinPipe(); err == nil {
		err = p.cmd.Start()
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("starting %s: %w", name, err), file.Close())
	}
	go func() {
		_ = p.cmd.Wait() // code reads the exit status
		p.tail.flush()
		_ = file.Close()
		select {
		case exits <- p:
		case <-abandoned:
		}
	}()
	return p, nil
}

// code returns the exit code of a process that has ended, or -1 if a signal killed it. A process that got SIGTERM or SIGHUP before
// it could handle signals counts as interrupted.
func (p *process) code() int {
	if s, ok := p.cmd.ProcessState.Sys().(syscall.WaitStatus); ok && (s.Signal() == syscall.SIGTERM || s.Signal() == syscall.SIGHUP) {
		return cli.ExitInterrupted
	}
	return p.cmd.ProcessState.ExitCode()
}

// stop asks the process to leave; kill ends it. Both are harmless once it is done.
func (p *process) stop() { _ = p.cmd.Process.Signal(syscall.SIGTERM) }
func (p *process) kill() { _ = p.cmd.Process.Kill() }
