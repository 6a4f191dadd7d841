package main

import (
	"context"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/cluster/runspec"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/run"
)

const pollInterval = 100 * time.Millisecond

// cluster is a NATS server, Raft coordinators and workers on 127.0.0.1, and a client of the coordinators.
type cluster struct {
	processes
	screen *screen
	url    string // URL of the NATS server
	nats   *nats.Conn
	client *api.Client
}

// state is what the Raft leader reports about a run.
type state struct {
	api.RunStatus
	leader       string
	coordinators int
}

// startServices starts NATS and one coordinator for each id. The coordinators replicate their state with Raft over their own
// ports. Workers and clients reach them only through NATS.
func (c *cluster) startServices(ctx context.Context, ids ...string) error {
	addresses, err := freeAddresses(1 + len(ids))
	if err != nil {
		return err
	}
	host, port, _ := strings.Cut(addresses[len(ids)], ":")
	if err := c.start("nats", "nats-server", "--addr", host, "--port", port); err != nil {
		return err
	}
	c.url = "nats://" + host + ":" + port
	c.nats, err = cli.AwaitNATS(ctx, func(string, ...any) {}, c.url, "demo")
	if err != nil {
		return err
	}
	c.client = api.Dial(c.nats, cli.DefaultGroup)

	var peers []string
	for i, id := range ids {
		peers = append(peers, id+"="+addresses[i])
	}
	for i, id := range ids {
		err := c.start(id, "coordinator", "--id", id, "--raft-addr", addresses[i], "--peers", strings.Join(peers, ","),
			"--nats", c.url, "--data-dir", filepath.Join(c.dir, id))
		if err != nil {
			return err
		}
	}
	return nil
}

// startWorkers starts workers of a run. The first one creates the run, which begins once minWorkers have joined.
// With --transport nats, they all-reduce their gradients along a ring of NATS subjects.
func (c *cluster) startWorkers(id run.ID, minWorkers int, names ...string) error {
	for _, name := range names {
		flags := []string{"--name", name, "--run", string(id), "--out", c.out(id), "--min-workers", fmt.Sprint(minWorkers),
			"--nats", c.url, "--transport", "nats", "--threads", "1"}
		if err := c.start(name, "worker", slices.Concat(flags, recipeFlags)...); err != nil {
			return err
		}
	}
	return nil
}

func (c *cluster) out(id run.ID) string { return filepath.Join(c.dir, string(id)) }

// await polls the coordinators until the state of a run meets a condition. The client follows a change of the leader.
func (c *cluster) await(ctx context.Context, id run.ID, what string, met func(state) bool) (state, error) {
	for ctx.Err() == nil {
		status, err := c.client.Status(ctx)
		i := slices.IndexFunc(status.Runs, func(r api.RunStatus) bool { return r.Run == id })
		if err == nil && i >= 0 {
			now := state{status.Runs[i], status.Leader, len(status.Nodes)}
			c.screen.progress(now)
			if met(now) {
				return now, nil
			}
			if now.Phase.Over() {
				return now, fmt.Errorf("waiting for %s: the run has %s: %s", what, now.Phase, now.Reason)
			}
		}
		time.Sleep(pollInterval)
	}
	return state{}, fmt.Errorf("waiting for %s: %w", what, context.Cause(ctx))
}

// awaitTraining waits until exactly these workers own shards, and each has reached a step.
func (c *cluster) awaitTraining(ctx context.Context, id run.ID, step run.Step, workers ...string) (state, error) {
	return c.await(ctx, id, fmt.Sprint("step ", step, " on ", workers), func(now state) bool {
		return len(now.Members) == len(workers) && !slices.ContainsFunc(now.Members, func(m api.MemberStatus) bool {
			return !slices.Contains(workers, m.Worker) || m.Shards.Count == 0 || m.Progress.Step < step
		})
	})
}

// killAndRecover kills the process victim, and waits until the workers in left have taken further steps without it.
func (c *cluster) killAndRecover(ctx context.Context, before state, victim string, left ...string) (state, error) {
	c.kill(victim)
	after, err := c.awaitTraining(ctx, before.Run, before.Step, left...)
	if err != nil {
		return after, err
	}
	return c.awaitTraining(ctx, before.Run, after.Step+1, left...)
}

// describe shows the cluster, and the recipe that the coordinators hold for the run.
func (c *cluster) describe(ctx context.Context, now state) error {
	r, _, err := runspec.Describe(ctx, c.client, now.Run)
	if err == nil {
		c.screen.header(now, c.nats.ConnectedAddr(), r)
	}
	return err
}

// result waits until a run has finished and its workers have exited, and reads what rank 0 has written.
func (c *cluster) result(ctx context.Context, id run.ID, workers ...string) (*scoring.Result, error) {
	_, err := c.await(ctx, id, "the end of the run", func(now state) bool { return now.Phase == api.Finished })
	if err != nil {
		return nil, err
	}
	if err := c.awaitExit(ctx, workers...); err != nil {
		return nil, err
	}
	return rundir.ReadResult(c.out(id))
}

func (c *cluster) close() {
	c.screen.clear()
	c.nats.Close()
	c.killAll()
}

// freeAddresses returns different addresses of 127.0.0.1 on which nothing listens.
func freeAddresses(n int) (addresses []string, err error) {
	for range n {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return nil, err
		}
		defer l.Close() // Listeners are closed only on return, so that no port is handed out twice.
		addresses = append(addresses, l.Addr().String())
	}
	return addresses, nil
}
