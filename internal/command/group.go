package command

import (
	"context"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/cluster/credentials"
	"github.com/metrixml/metrix/internal/message/event"
)

// group has the flags with which a command reaches a group of coordinators.
type group struct{ url, tls, name string }

func (g *group) flags(f *pflag.FlagSet) {
	f.StringVar(&g.url, "nats", nats.DefaultURL, "URL of the NATS server")
	f.StringVar(&g.tls, "tls", "", credentials.Usage)
	f.StringVar(&g.name, "group", cli.DefaultGroup, "name of the group of coordinators")
}

// groupChange changes something in a group of coordinators, given the group's status before.
type groupChange func(context.Context, *api.Client, api.Status) error

// statusAfter connects to the group, makes a change unless that is nil, and returns the group's status afterwards. roles are the roles
// whose TLS certificates the command accepts.
func (g *group) statusAfter(cmd *cobra.Command, change groupChange, roles ...credentials.Role) (s api.Status, err error) {
	if err := cli.FromEnvironment(cmd); err != nil {
		return s, err
	}
	certs, err := credentials.Load(g.tls, roles...)
	if err != nil {
		return s, cli.Usage(err)
	}
	stderrEvents(cmd).Send(event.Warn(certs.Warning()))
	nc, err := cli.ConnectNATS(g.url, cmd.CommandPath(), certs.NATS()...)
	if err != nil {
		return s, err
	}
	defer nc.Close()
	stderrEvents(cmd).Send(event.Warn(certs.ServerWarning(nc)))
	client := api.Dial(nc, g.name)
	ask := func() (api.Status, error) {
		ctx, cancel := context.WithTimeout(cmd.Context(), 5*time.Second)
		defer cancel()
		s, err := client.Status(ctx)
		if err != nil {
			return s, fmt.Errorf("no coordinator of group %q answered as its leader within 5 s: %w", g.name, err)
		}
		return s, nil
	}
	s, err = ask()
	if err != nil || change == nil {
		return s, err
	}
	if err := change(cmd.Context(), client, s); err != nil {
		return s, err
	}
	return ask()
}
