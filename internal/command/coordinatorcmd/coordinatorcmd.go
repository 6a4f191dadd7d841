// Package coordinatorcmd is the command of cmd/coordinator. It stands apart from internal/command so that
// the coordinator's binary contains no engine.
package coordinatorcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/nats-io/nats.go"
	"github.com/spf13/cobra"

	"github.com/metrixml/metrix/coordinator"
	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/cluster/credentials"
	"github.com/metrixml/metrix/internal/cluster/telemetry"
	"github.com/metrixml/metrix/internal/results/watch"
)

// shortestElection is the minimum of --election-timeout. It keeps the heartbeat timeout above the pauses of a busy machine.
const shortestElection = 200 * time.Millisecond

// options are the flags of the coordinator, which New describes. nats is a URL, tls a folder of certificates, and http an address.
type options struct {
	id, raftAddr, nats, tls, group, dataDir, http, token string

	insecure        bool
	electionTimeout time.Duration
	peers           map[string]string
}

// New returns the command that runs one node of the Raft group.
func New() *cobra.Command {
	var o options
	cmd := &cobra.Command{
		Use:   "coordinator",
		Short: "Run one node of the raft-backed coordinator",
		Long: `coordinator is one node of a replicated group, which assigns shards to workers and stores the state of runs:
members, generations and checkpoints. Start one node, or three or five nodes with the same --peers; a majority of
them must be running. Workers reach the group through NATS. On SIGTERM a node hands over leadership and stops.

A new group starts when all its nodes are running. A node that lost its data is restarted with the same command.
'metrix coordinators' adds and removes nodes without interrupting runs. To be added, a node is started with --peers that list
the others and itself.

--http serves metrics and probes to everybody. Its dashboard shows sample images, so it answers only you and root on
localhost, which includes kubectl port-forward, and whoever gives the --token as a password.

Every flag can also be set by an environment variable: --raft-addr is METRIX_RAFT_ADDR.`,
		Example: `  coordinator --id c0 --raft-addr 127.0.0.1:7000 --nats nats://127.0.0.1:4222 --data-dir /var/lib/metrix \
      --peers c0=127.0.0.1:7000,c1=127.0.0.1:7001,c2=127.0.0.1:7002`,
		Args: cobra.NoArgs,
	}
	f := cmd.Flags()
	f.StringVar(&o.id, "id", "", "unique name of this node (required)")
	f.StringVar(&o.raftAddr, "raft-addr", "", "host:port at which the other nodes reach this one (required with --peers)")
	f.StringToStringVar(&o.peers, "peers", nil, "all nodes of a new group as `id=host:port,...`, this one included (default: a group of one)")
	f.Lookup("peers").DefValue = "" // The help would otherwise show "[]".
	f.StringVar(&o.nats, "nats", nats.DefaultURL, "URL of the NATS server")
	f.StringVar(&o.tls, "tls", "", credentials.Usage)
	f.BoolVar(&o.insecure, "insecure", false, "let other machines connect without certificates: any of them can destroy the group")
	f.StringVar(&o.group, "group", cli.DefaultGroup, "name of the group")
	f.StringVar(&o.dataDir, "data-dir", "", "folder for the log and snapshots of this node alone (default coordinators/ID)")
	f.StringVar(&o.http, "http", "", "address for the dashboard, and for /healthz, /readyz and /metrics (default: none)")
	f.StringVar(&o.token, "token", "", "password with which other users and machines may open the dashboard")
	f.DurationVar(&o.electionTimeout, "election-timeout", api.ElectionTimeout, "time for the votes of an election; raise it on all nodes if they report slow disks")
	// The help lists these flags under headings.
	cli.GroupFlags(cmd,
		cli.FlagGroup{Title: "Common flags", Flags: "id peers raft-addr nats data-dir"},
		cli.FlagGroup{Title: "Security", Flags: "tls insecure token"})
	cmd.RunE = cli.Interruptible(func(cmd *cobra.Command, _ []string) error {
		cli.OutliveReader(cmd) // The node goes on if its pipe or its terminal is closed.
		if err := cli.FromEnvironment(cmd); err != nil {
			return err
		}
		return o.run(cmd.Context())
	})
	return cmd
}

// config checks the flags, and returns the node's configuration and its certificates. Without --tls, certs is nil, which its
// methods allow. The caller adds the NATS connection and the logger to cfg.
func (o *options) config() (cfg coordinator.Config, certs *credentials.Credentials, err error) {
	if o.id == "" {
		return cfg, nil, errors.New("give this node a name with --id")
	}
	if o.electionTimeout < shortestElection {
		return cfg, nil, fmt.Errorf("--election-timeout %v is too short: give at least %v", o.electionTimeout, shortestElection)
	}
	// The folder must not be a URL of object storage.
	if err := cli.LocalPath("--data-dir", o.dataDir); err != nil {
		return cfg, nil, err
	}
	// Coordinator is the role that this node's certificate must have. In With below, it is the role that the peers must have.
	certs, err = credentials.Load(o.tls, credentials.Coordinator)
	if err != nil {
		return cfg, nil, err
	}
	cfg = coordinator.Config{
		ID: o.id, RaftAddr: o.raftAddr, Peers: o.peers, Group: o.group, DataDir: cmp.Or(o.dataDir, filepath.Join("coordinators", o.id)),
		TLS: certs.With(credentials.Coordinator), Insecure: o.insecure, Heartbeat: o.electionTimeout / api.HeartbeatsPerElection,
	}
	return cfg, certs, cfg.Validate()
}

// run connects to NATS, and runs the node until ctx ends. cli.Usage marks the errors that the user must fix.
func (o *options) run(ctx context.Context) error {
	cfg, certs, err := o.config()
	if err != nil {
		return cli.Usage(err)
	}
	// access says where the dashboard is served, and who may see it.
	access, err := newDashboard(o.http, o.token)
	if err != nil {
		return cli.Usage(err)
	}
	log := hclog.New(&hclog.LoggerOptions{Output: os.Stderr, Level: hclog.Info})
	tel := telemetry.Install(ctx, "coordinator", o.id, func(text string) { log.Warn(text) })
	defer tel.Shutdown()
	// A certificate that expires soon is reported in the log and the metrics (Watch), and in the node's status (Warning).
	stopWatchingExpiry, err := certs.Watch(log.Warn)
	if err != nil {
		return err
	}
	defer stopWatchingExpiry()
	cfg.Warning = certs.Warning
	// The node may start before the NATS server, so AwaitNATS retries until ctx ends.
	nc, err := cli.AwaitNATS(ctx, log.Info, o.nats, "coordinator "+o.id, certs.NATS()...)
	if err != nil {
		return err
	}
	defer nc.Close()
	// From here on, ctx also ends if the server closes the connection for good. Its cause is then cli.ErrClosed.
	ctx, cancel := cli.WhileOpen(ctx, nc)
	defer cancel()
	cfg.NATS, cfg.Logger = nc, log
	// A node ends with ErrRescue if most nodes of its group have lost their data. It then starts again as a group of its own, with the
	// state that it has, and lets the others in.
	for {
		err := serve(ctx, cfg, access, tel)
		if !errors.Is(err, coordinator.ErrRescue) {
			return err
		}
		log.Warn(err.Error())
		cfg.Rescue = true
	}
}

// serve runs a node until ctx ends or the node cannot go on. With --http, it also serves the probes, the metrics and the dashboard.
func serve(ctx context.Context, cfg coordinator.Config, access dashboard, tel *telemetry.Telemetry) (err error) {
	node, err := coordinator.Start(ctx, cfg)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, node.Close()) }()
	if access.address != "" {
		// The board is the dashboard's page. It follows the group's runs over NATS, as a client.
		board := new(watch.Board)
		unfollow, err := board.Follow(api.Dial(cfg.NATS, cfg.Group))
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, unfollow()) }()
		// Alive answers /healthz, and must be set before Serve. Ready answers /readyz. Only the dashboard is guarded.
		tel.Alive = node.Alive
		server, err := tel.Serve(access.address, node.Ready, access.guard(board))
		if err != nil {
			return cli.Usage(err)
		}
		defer server.Close()
		if access.generated {
			cfg.Logger.Info("the dashboard needs a generated token, since this system cannot tell which user calls", "url", access.url(server.Addr))
		}
	}
	cfg.Logger.Info("coordinator "+cfg.ID+" has started", "group", cfg.Group, "peers", len(cfg.Peers))
	select {
	case <-ctx.Done():
		if err := context.Cause(ctx); errors.Is(err, cli.ErrClosed) {
			return err
		}
		return nil // A signal is the normal end.
	case err := <-node.Failed(): // The node was removed from its group, for example, or must rescue it.
		return cli.Usage(err)
	}
}
