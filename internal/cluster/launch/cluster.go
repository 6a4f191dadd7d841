package launch

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/metrixml/metrix/coordinator"
	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/cluster/natsd"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/storage/bucket"
)

// Cluster is what a run on one machine needs beside its workers: a NATS server, unless one is given,
// and a coordinator. Its group is its own, so that runs which share a server do not meet.
type Cluster struct {
	url    string
	group  string
	server *natsd.Server
	nc     *nats.Conn
	node   *coordinator.Node
	Client *api.Client
}

// Address is what others need to ask a running cluster; it lies in the output folder meanwhile.
type Address struct {
	NATS  string `json:"nats"`
	Group string `json:"group"`
}

// ReadAddress finds the cluster of a run that is going on.
func ReadAddress(out string) (Address, error) {
	var a Address
	if bucket.Is(out) {
		return a, fmt.Errorf("%s is in an object store, which does not say where a run is active; give the NATS server with --nats", out)
	}
	b, err := os.ReadFile(rundir.ClusterFile(out))
	if err != nil {
		return a, fmt.Errorf("no run is active in %s%s", out, rundir.LeftIn(out))
	}
	if err := json.Unmarshal(b, &a); err != nil {
		return a, fmt.Errorf("%s: %w", rundir.ClusterFile(out), err)
	}
	return a, nil
}

// Publish lets metrix status find the cluster until the returned function is called. Only the user may
// read where it is: the URL can hold a token.
func (c *Cluster) Publish(out string) (func() error, error) {
	b, err := json.Marshal(Address{c.url, c.group})
	if err == nil {
		_ = os.Remove(rundir.ClusterFile(out)) // one that a killed run left would keep its mode
		err = os.WriteFile(rundir.ClusterFile(out), append(b, '\n'), 0o600)
	}
	if err != nil {
		return nil, fmt.Errorf("output folder: %w", err)
	}
	return func() error { return os.Remove(rundir.ClusterFile(out)) }, nil
}

// Start starts both for a run in the output folder, which keeps the coordinator's log.
func Start(ctx context.Context, url, out string) (_ *Cluster, err error) {
	c := &Cluster{url: url, group: fmt.Sprintf("local-%d-%d", os.Getpid(), time.Now().UnixNano())}
	defer func() {
		if err != nil {
			err = errors.Join(err, c.Close())
		}
	}()
	if url == "" {
		if c.server, err = natsd.Start(natsd.Options{}); err != nil {
			return nil, err
		}
		c.url = c.server.URL()
	}
	if c.nc, err = cli.ConnectNATS(c.url, "metrix train"); err != nil {
		return nil, err
	}
	if err := rundir.Make(out); err != nil {
		return nil, err
	}
	c.node, err = coordinator.Start(ctx, coordinator.Config{ID: "local", Group: c.group, DataDir: rundir.Coordinator(out), NATS: c.nc})
	if errors.Is(err, coordinator.ErrInUse) {
		return nil, cli.Usage(fmt.Errorf("a run is active in %s; metrix status %s shows it", out, out))
	}
	if err != nil {
		return nil, err
	}
	c.Client = api.Dial(c.nc, c.group)
	return c, nil
}

func (c *Cluster) Close() error {
	var errs []error
	if c.node != nil {
		errs = append(errs, c.node.Close())
	}
	if c.nc != nil {
		c.nc.Close()
	}
	if c.server != nil {
		errs = append(errs, c.server.Close())
	}
	return errors.Join(errs...)
}
