package workerprocess

import (
	"errors"
	"fmt"
	"os"
	"syscall"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/cluster/telemetry"
	"github.com/metrixml/metrix/internal/message/event"
)

// optionalAddress returns the HTTP address that this worker can do without, or "". A pod with its own coordinator has no probes, and
// the user has not asked for the address that metrix job gives it.
func optionalAddress() string {
	if os.Getenv(cli.SupervisedEnv) == cli.InPod {
		return ":8080"
	}
	return ""
}

// serve begins to serve metrics and probes. The server is nil if the worker has no address, or if it cannot listen there and can do
// without a server. A supervised worker always can, since nothing probes it.
func (p *Process) serve(tel *telemetry.Telemetry, ready func() error, optional string) (*telemetry.Server, error) {
	if p.HTTP == "" {
		return nil, nil
	}
	server, err := tel.Serve(p.HTTP, ready, nil)
	if p.HTTP == optional && errors.Is(err, syscall.EADDRINUSE) {
		text := fmt.Sprintf("another program of this pod listens on %s, so the pod serves no metrics; for another port, set METRIX_HTTP with --patch", p.HTTP)
		p.log.Warn(text, event.Incident.Attr(""))
		return nil, nil
	}
	if err != nil && cli.Supervised() {
		p.log.Warn("a worker serves no metrics: "+err.Error(), event.Telemetry.Attr(""))
		return nil, nil
	}
	return server, err
}
