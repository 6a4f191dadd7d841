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
	steps       = 400              // the length of each of the two runs
	demoTimeout = 20 * time.Minute // the limit for the whole demo
)

// recipeFlags shorten recipes/demo.yaml, and leave out its comparison with a run without mixup. Every worker gets them.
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
// programs is the folder with nats-server, coordinator and worker.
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

// demo trains the recipe twice, with faults and without, and compares the models. All logs and other files go to dir.
func demo(ctx context.Context, programs, dir string) error {
	ctx, cancel := context.WithTimeout(ctx, demoTimeout)
	defer cancel()
	// If a process fails without having been killed, the cluster calls fail, which ends every wait with that error.
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	c := &cluster{processes: processes{programs, dir, map[string]child{}, fail}, screen: newScreen(os.Stdout)}
	defer c.close() // It kills the processes that are left.

	// The services are NATS and three coordinators, which have these names.
	if err := c.startServices(ctx, "c0", "c1", "c2"); err != nil {
		return err
	}
	disturbed, err := trainWithFaults(ctx, c)
	if err != nil {
		return err
	}
	// The second run, "undisturbed", needs 1 worker to begin, and gets one named "alone". result waits for its end.
	if err := c.startWorkers("undisturbed", 1, "alone"); err != nil {
		return err
	}
	undisturbed, err := c.result(ctx, "undisturbed", "alone")
	if err != nil {
		return err
	}
	// verdict prints the scores, and fails unless the parameters of both models have the same hash.
	return c.screen.verdict(disturbed, undisturbed)
}

// trainWithFaults causes each fault, and then waits until the coordinators report that the run has recovered from it.
// It returns the result of the finished run.
func trainWithFaults(ctx context.Context, c *cluster) (*scoring.Result, error) {
	const id run.ID = "cluster"
	// The run begins once 3 workers have joined.
	if err := c.startWorkers(id, 3, "w0", "w1", "w2"); err != nil {
		return nil, err
	}
	// awaitTraining waits until exactly the named workers train, and each has reached the step, here step 1. It returns the
	// status that the Raft leader then reports.
	status, err := c.awaitTraining(ctx, id, 1, "w0", "w1", "w2")
	if err != nil {
		return nil, err
	}
	// describe prints the cluster and its recipe, and event prints a line of the scenario.
	if err := c.describe(ctx, status); err != nil {
		return nil, err
	}
	c.screen.event(status, "three workers train")

	status, err = c.awaitTraining(ctx, id, steps/10, "w0", "w1", "w2")
	if err != nil {
		return nil, err
	}
	// killAndRecover kills the process that is named first, and waits until the other named workers have taken further steps.
	status, err = c.killAndRecover(ctx, status, "w2", "w0", "w1")
	if err != nil {
		return nil, err
	}
	c.screen.event(status, "kill -9 w2: the others have taken its shards")

	status, err = c.awaitTraining(ctx, id, status.Step+steps/10, "w0", "w1")
	if err != nil {
		return nil, err
	}
	oldLeader := status.leader
	status, err = c.killAndRecover(ctx, status, oldLeader, "w0", "w1")
	if err != nil {
		return nil, err
	}
	c.screen.event(status, "kill -9 "+oldLeader+", the Raft leader: "+status.leader+" is elected")

	// w3 joins the run in progress, with the same flags as the first workers.
	if err := c.startWorkers(id, 3, "w3"); err != nil {
		return nil, err
	}
	status, err = c.awaitTraining(ctx, id, status.Step+1, "w0", "w1", "w3")
	if err != nil {
		return nil, err
	}
	c.screen.event(status, "start w3: it has joined, and trains")
	return c.result(ctx, id, "w0", "w1", "w3")
}
