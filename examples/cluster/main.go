// Command cluster is make demo. It trains on a cluster of real processes, kills a worker and the Raft leader, and adds a worker.
// It fails unless one undisturbed worker trains bitwise the same model.
//
//	go run ./examples/cluster bin    # the folder with nats-server, coordinator and worker
//
// main.go has the scenario, and cluster.go shows how NATS, coordinators and workers fit together.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/run"
)

const (
	steps    = 400
	patience = 20 * time.Minute
)

// recipeFlags shorten recipes/demo.yaml, and leave out its comparison with a run without mixup.
var recipeFlags = []string{
	"--recipe=demo", fmt.Sprint("--set=train.steps=", steps), "--set=train.eval_every_epochs=0",
	"--set=data.synth.test_classes=60", "--set=compare=none",
}

func main() {
	if len(os.Args) != 2 {
		fmt.Fprintln(os.Stderr, "usage: cluster FOLDER, which has the programs; make demo builds them")
		os.Exit(cli.ExitUsage)
	}
	err := inTemporaryFolder(os.Args[1])
	if err != nil {
		fmt.Fprintln(os.Stderr, "demo:", err)
	}
	os.Exit(cli.ExitCode(err))
}

// inTemporaryFolder runs the demo until it ends or a signal comes. Only a failure leaves files behind.
func inTemporaryFolder(programs string) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGPIPE)
	defer stop()
	dir, err := os.MkdirTemp("", "metrix-demo-")
	if err != nil {
		return err
	}
	err = demo(ctx, programs, dir)
	if ctx.Err() != nil {
		err = cli.ErrInterrupted
	} else if err != nil {
		return fmt.Errorf("%w; the logs are in %s", err, dir)
	}
	return errors.Join(err, os.RemoveAll(dir))
}

func demo(ctx context.Context, programs, dir string) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	c := &cluster{processes: processes{programs, dir, map[string]child{}, fail}, screen: newScreen(os.Stdout)}
	defer c.close()

	if err := c.startServices(ctx, "c0", "c1", "c2"); err != nil {
		return err
	}
	disturbed, err := trainWithFaults(ctx, c)
	if err != nil {
		return err
	}
	if err := c.startWorkers("undisturbed", 1, "alone"); err != nil {
		return err
	}
	undisturbed, err := c.result(ctx, "undisturbed", "alone")
	if err != nil {
		return err
	}
	return c.screen.verdict(disturbed, undisturbed)
}

// trainWithFaults causes each fault, and then waits until the coordinators report that the run has recovered from it.
func trainWithFaults(ctx context.Context, c *cluster) (*scoring.Result, error) {
	const id run.ID = "cluster"
	if err := c.startWorkers(id, 3, "w0", "w1", "w2"); err != nil {
		return nil, err
	}
	now, err := c.awaitTraining(ctx, id, 1, "w0", "w1", "w2")
	if err != nil {
		return nil, err
	}
	if err := c.describe(ctx, now); err != nil {
		return nil, err
	}
	c.screen.event(now, "three workers train")

	now, err = c.awaitTraining(ctx, id, steps/10, "w0", "w1", "w2")
	if err != nil {
		return nil, err
	}
	now, err = c.killAndRecover(ctx, now, "w2", "w0", "w1")
	if err != nil {
		return nil, err
	}
	c.screen.event(now, "kill -9 w2: the others have taken its shards")

	now, err = c.awaitTraining(ctx, id, now.Step+steps/10, "w0", "w1")
	if err != nil {
		return nil, err
	}
	leader := now.leader
	now, err = c.killAndRecover(ctx, now, leader, "w0", "w1")
	if err != nil {
		return nil, err
	}
	c.screen.event(now, "kill -9 "+leader+", the Raft leader: "+now.leader+" is elected")

	if err := c.startWorkers(id, 3, "w3"); err != nil {
		return nil, err
	}
	now, err = c.awaitTraining(ctx, id, now.Step+1, "w0", "w1", "w3")
	if err != nil {
		return nil, err
	}
	c.screen.event(now, "start w3: it has joined, and trains")
	return c.result(ctx, id, "w0", "w1", "w3")
}
