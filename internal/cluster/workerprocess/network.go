package workerprocess

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"sync"

	"github.com/nats-io/nats.go"

	"github.com/metrixml/metrix/allreduce"
	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/cluster/credentials"
	"github.com/metrixml/metrix/internal/cluster/rendezvous"
	"github.com/metrixml/metrix/internal/engine/nccl"
	"github.com/metrixml/metrix/internal/machine/netdevice"
	"github.com/metrixml/metrix/internal/message/event"
)

// ownAddress is the address of --address, or the zero address without that flag.
func (p *Process) ownAddress(ctx context.Context) (netip.Addr, error) {
	if p.Address == "" {
		return netip.Addr{}, nil
	}
	own, err := rendezvous.Job{}.Address(ctx, p.Address)
	return own, cli.Usage(err)
}

// prepareNCCL gives NCCL the interface of --address, and lets the worker read its log. Both change the environment, so it does
// nothing if the worker runs inside another program.
func (p *Process) prepareNCCL(ctx context.Context) error {
	if p.Transport != cli.TransportNCCL || p.inHostProgram {
		return nil
	}
	if err := nccl.KeepLog(); err != nil {
		p.log.Warn("NCCL's network cannot be named without a temporary file for its log; set TMPDIR", "error", err)
	}
	if interfaceName := nccl.OnlyInterface(rendezvous.Interface(ctx, p.Address)); interfaceName != "" {
		return os.Setenv(nccl.EnvInterface, interfaceName)
	}
	return nil
}

// natsOptions returns how the worker reaches its NATS server. certs is nil for a worker without certificates.
func (p *Process) natsOptions(certs *credentials.Credentials) []nats.Option {
	// Under a launcher, the folder in which the tasks meet leads to the server. Such workers always have certificates.
	if folder := os.Getenv(rendezvous.Env); folder != "" {
		return append(certs.NATS(), nats.SetCustomDialer(rendezvous.Folder(folder)))
	}
	if certs != nil {
		return certs.NATS()
	}
	return cli.GuardNATS(p.Insecure, p.Transport)
}

// overNATS opens the transport of a generation through the NATS server. Unless the user has allowed unencrypted traffic, that
// transport is confined: it calls refuse if gradients would leave this machine without encryption.
func (p *Process) overNATS(data *nats.Conn, rc allreduce.Config, refuse func(error)) (allreduce.Transport, error) {
	if !cli.Confined(p.Insecure, p.Transport) {
		return allreduce.NATS(data, rc)
	}
	return allreduce.ConfinedNATS(data, rc, func(err error) {
		refuse(fmt.Errorf("%w; give all workers certificates with --tls, or add --insecure if you trust the network", err))
	})
}

// connector returns how the worker reaches its peers in each generation: through the NATS connection data, and then over direct links
// unless --transport says nats. At the first ring with peers, it calls logInterface. refuse is as in overNATS.
func (p *Process) connector(data *nats.Conn, certs *credentials.Credentials, log *slog.Logger, refuse func(error)) func(allreduce.Config) (allreduce.Transport, error) {
	links := &allreduce.Links{
		NATS: data, Address: p.ownIP, TLS: certs.With(credentials.Worker), Insecure: p.Insecure, Plaintext: p.Transport == cli.TransportTCP, Logger: log,
	}
	throughNATS := p.Transport == cli.TransportNATS
	logInterfaceOnce := sync.OnceFunc(func() { p.logInterface(data, log) })
	return func(rc allreduce.Config) (allreduce.Transport, error) {
		if rc.World > 1 {
			logInterfaceOnce()
		}
		t, err := p.overNATS(data, rc, refuse)
		if err != nil || throughNATS {
			return t, err
		}
		return allreduce.Direct(t, rc, links), nil
	}
}

// logInterface logs which network interface the ring uses, and warns if --address could select a faster one.
func (p *Process) logInterface(data *nats.Conn, log *slog.Logger) {
	throughNATS := p.Transport == cli.TransportNATS
	// Direct links use the address of --address. All other traffic leaves by the route to the NATS server.
	address := p.ownIP
	if !address.IsValid() || throughNATS {
		address = netdevice.Source(data.ConnectedAddr())
	}
	description, advice := netdevice.Describe(netdevice.All(), address)
	if description != "" && p.Transport == cli.TransportNCCL { // NCCL carries the gradients, so the ring's speed needs no advice.
		description, advice = "without NCCL, "+description, ""
	}
	if description != "" {
		log.Info(description, event.Network.Attr(""))
	}
	// --address moves a NATS server only if metrix train has started it, and the worker is then supervised.
	addressHelps := !throughNATS || cli.Supervised()
	if advice != "" && addressHelps {
		log.Warn(advice, event.FasterNetwork.Attr(""))
	}
}
