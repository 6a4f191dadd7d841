package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// processes are the children of the demo, by name. Their logs and all their files are in dir.
type processes struct {
	programs, dir string
	children      map[string]child
	fail          func(error) // called when a child fails without having been killed
}

type child struct {
	kill   context.CancelFunc
	exited chan struct{}
}

func (p *processes) start(name, program string, args ...string) error {
	log, err := os.Create(filepath.Join(p.dir, name+".log"))
	if err != nil {
		return err
	}
	defer log.Close()
	alive, kill := context.WithCancel(context.Background())
	cmd := exec.CommandContext(alive, filepath.Join(p.programs, program), args...)
	cmd.Stdout = log
	cmd.Stderr = log
	cmd.SysProcAttr = boundToParent()
	// Variables such as METRIX_HTTP would set flags, and four workers must not compete for one GPU.
	cmd.Env = slices.DeleteFunc(os.Environ(), func(entry string) bool { return strings.HasPrefix(entry, "METRIX_") })
	cmd.Env = append(cmd.Env, "CUDA_VISIBLE_DEVICES=")
	if err := cmd.Start(); err != nil {
		kill()
		return fmt.Errorf("starting %s, which make demo builds: %w", program, err)
	}
	exited := make(chan struct{})
	p.children[name] = child{kill, exited}
	go func() {
		defer close(exited)
		err := cmd.Wait()
		if err != nil && alive.Err() == nil {
			p.fail(fmt.Errorf("%s has failed: %w", name, err))
		}
	}()
	return nil
}

// kill sends SIGKILL, and waits until the process is gone.
func (p *processes) kill(name string) {
	p.children[name].kill()
	<-p.children[name].exited
}

func (p *processes) killAll() {
	for name := range p.children {
		p.kill(name)
	}
}

// awaitExit waits until the processes have exited by themselves.
func (p *processes) awaitExit(ctx context.Context, names ...string) error {
	for _, name := range names {
		select {
		case <-p.children[name].exited:
		case <-ctx.Done():
			return fmt.Errorf("waiting for %s to exit: %w", name, context.Cause(ctx))
		}
	}
	return context.Cause(ctx)
}
