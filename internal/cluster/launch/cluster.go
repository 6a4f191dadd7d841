package launch

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/metrixml/metrix/coordinator"
	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/cluster/natsd"
	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/internal/results/claim"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/storage/disk"
	"github.com/metrixml/metrix/run"
)

// Cluster is what a run needs beside its workers: a NATS server, unless one is given, a coordinator, and the claim on the output folder.
// Each Cluster has its own coordinator group, so that runs which share a NATS server do not interfere.
//
// Start makes the Cluster of a run on this machine. In a job of several tasks, the elected leader makes one, and some fields stay nil.
type Cluster struct {
	url    string            // the URL of the NATS server
	group  string            // the name of the coordinator group, which also identifies this cluster in claims
	server *natsd.Server     // nil if the server was given
	nc     *nats.Conn        // shared by the coordinator and Client
	node   *coordinator.Node // the coordinator, which runs in this process
	Client *api.Client       // talks to that coordinator

	claim          *claim.Claim // keeps other runs out of the output folder; nil for an elected leader, whose task has it
	publishedIn    string       // the output folder, once the cluster's address is published there
	undo           *rundir.Undo // restores the folder after a refused resume; nil for a new run, or an elected leader
	job            job          // the tasks that supervise the workers
	inventoryShown bool         // the inventory of tasks and GPUs has been shown

	withoutP2P atomic.Bool // a worker's first all-reduce among its GPUs has hung, so later workers make no peer-to-peer transfers
}

// Options say where a run on this machine takes place.
type Options struct {
	NATS        string        // URL of a server; empty for an embedded one, whose token only the user can read
	NATSOptions []nats.Option // options of the connection to that server
	Out         string        // the output folder
	// Stored links Out to an output folder in an object store, of which Out is the local copy. It is nil for an ordinary folder.
	Stored *rundir.Mirror
	// Volatile keeps the coordinator's state in memory instead of in the output folder. State in the folder needs a file lock, and a
	// network file system can keep the lock of a lost node.
	Volatile bool
}

// command is the name of this command in claims and on NATS connections.
const command = "metrix train"

// Start starts a cluster on this machine, and claims the output folder. The caller must call Close or End.
func Start(ctx context.Context, o Options) (_ *Cluster, err error) {
	c := &Cluster{url: o.NATS, group: fmt.Sprintf("local-%d-%d", os.Getpid(), time.Now().UnixNano())}
	c.job = &oneTask{cluster: c} // This process supervises all workers itself.
	defer func() {
		if err != nil {
			err = errors.Join(err, c.Close())
		}
	}()
	options := o.NATSOptions
	if c.url == "" {
		if c.server, err = natsd.Start(natsd.Options{Token: rand.Text()}); err != nil {
			return nil, err
		}
		c.url = c.server.URL()                             // The URL includes the token.
		options = []nats.Option{nats.Timeout(time.Minute)} // The server is known to run, but a busy machine may delay it.
	}
	if c.nc, err = cli.ConnectNATS(c.url, command, options...); err != nil {
		return nil, err
	}
	if err := rundir.Make(o.Out); err != nil {
		return nil, err
	}
	// Owner identifies the run in the claim. Other holders may use the folder only if they belong to this coordinator group.
	me := claim.Holder{Owner: c.group, Command: command, Group: c.group}
	mayShareFolder := func(h claim.Holder) bool { return h.Group == c.group }
	// Claims says where the claims are stored, and Address names the folder in messages. Without an object store, o.Stored is nil, and
	// both then refer to o.Out itself.
	if c.claim, err = rundir.Claim(ctx, o.Stored.Claims(o.Out), o.Stored.Address(o.Out), me, mayShareFolder); err != nil {
		return nil, err
	}
	// NewUndo remembers the folder's state, so it must precede the coordinator and Publish, which write there.
	c.undo = rundir.NewUndo(o.Out, o.Stored)
	if err := c.startCoordinator(ctx, o.Out, o.Volatile || !disk.Lockable(o.Out)); err != nil {
		return nil, err
	}
	// Publish writes the address into the folder, where commands such as metrix status find it. End withdraws it.
	c.publishedIn = o.Out
	return c, rundir.Cluster{NATS: c.url, Group: c.group}.Publish(o.Out)
}

// startCoordinator starts the coordinator and sets c.Client. The coordinator's Raft log is not essential: without it, a run continues
// from its checkpoints. With volatile, the state is kept in memory, and any log in the output folder is dropped.
func (c *Cluster) startCoordinator(ctx context.Context, out string, volatile bool) (err error) {
	cfg := coordinator.Config{ID: "local", Group: c.group, DataDir: rundir.Coordinator(out), NATS: c.nc}
	if volatile {
		if err := rundir.DropCoordinatorLog(out); err != nil { // the old log would be out of date for a later start
			return fmt.Errorf("the log of an earlier coordinator: %w", err)
		}
		cfg.DataDir = ""
	}
	c.node, err = coordinator.Start(ctx, cfg)
	if errors.Is(err, coordinator.ErrInUse) { // The log is locked by a run of an earlier release, which claims no folders.
		return cli.Usage(fmt.Errorf("a run is active in %s; metrix status %s shows it", out, usertext.Quote(out)))
	}
	// If no system call has failed, the disk works, and the log is damaged beyond repair. The coordinator then starts without it.
	systemFailed := errors.As(err, new(syscall.Errno))
	if err != nil && !volatile && !systemFailed {
		return c.startCoordinator(ctx, out, true)
	}
	c.Client = api.Dial(c.nc, c.group)
	return err
}

// Guard returns a context that ends if another run takes the output folder.
func (c *Cluster) Guard(ctx context.Context) (context.Context, context.CancelFunc) {
	return c.claim.Guard(ctx)
}

// Close stops the servers and releases the output folder.
func (c *Cluster) Close() error { return c.End(context.Background(), nil) }

// End is Close for a command that ends with the error cause, which it returns. A refused resume leaves the output folder unchanged.
func (c *Cluster) End(ctx context.Context, cause error) error {
	var errs []error
	if c.publishedIn != "" {
		errs = append(errs, rundir.Withdraw(c.publishedIn))
	}
	if c.node != nil {
		errs = append(errs, c.node.Close())
	}
	if c.nc != nil {
		c.nc.Close()
	}
	if c.server != nil {
		errs = append(errs, c.server.Close())
	}
	// After a refusal, or a failure of a run that had already finished, undo restores the files that this command has changed.
	// The coordinator must have stopped by then, and the claim must still be held. A nil undo does nothing.
	if !errors.Is(cause, cli.ErrInterrupted) {
		cause = c.undo.After(ctx, cause)
	}
	if c.claim != nil {
		c.claim.Release()
	}
	return errors.Join(cause, errors.Join(errs...))
}

// subjectChanged is the NATS subject on which a task announces a write to the rendezvous folder, so that the others need not poll.
func (c *Cluster) subjectChanged() string { return c.group + ".rendezvous" }

// announce tells the other tasks that the rendezvous folder has changed. A lost message only delays them until their next read.
// c may be nil.
func (c *Cluster) announce() {
	if c == nil || c.nc == nil || !c.nc.IsConnected() {
		return
	}
	if err := c.nc.Publish(c.subjectChanged(), nil); err == nil {
		_ = c.nc.FlushTimeout(time.Second)
	}
}

// status asks the coordinator about a run. It returns nil if the coordinator does not know the run or does not answer in a second.
func (c *Cluster) status(ctx context.Context, id run.ID) *api.RunStatus {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	s, err := c.Client.Status(ctx)
	if err != nil {
		return nil
	}
	for i := range s.Runs {
		if s.Runs[i].Run == id {
			return &s.Runs[i]
		}
	}
	return nil
}
