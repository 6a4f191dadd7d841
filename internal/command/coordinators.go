package command

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/cluster/credentials"
)

// admissionTime is how long add and remove wait for the group to change its members.
const admissionTime = 15 * time.Second

func newCoordinators() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "coordinators",
		Short: "List, add and remove coordinators without interrupting runs",
		Long: `coordinators lists the nodes of a group. Each leads, follows, or is unreachable for the leader. A last line, on standard
error, says how many more may fail. 'add' and 'remove' change the group without interrupting runs.

To add a node, start it with --peers listing itself and the other nodes, then run 'add'. To replace a lost node, remove
it first. A removed node exits, and its data directory cannot be reused. With TLS, 'add' and 'remove' need a
coordinator's certificate.`,
		Example: `  coordinator --id c3 --raft-addr HOST:7000 --peers c0=...,c1=...,c2=...,c3=HOST:7000 ...
  metrix coordinators add c3=HOST:7000 --nats nats://nats.metrix:4222
  metrix coordinators remove c0 --nats nats://nats.metrix:4222`,
		Args: cobra.NoArgs,
	}
	var g group
	g.flags(cmd.PersistentFlags())

	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		return g.listNodesAfter(cmd, nil, credentials.Watcher, credentials.Worker, credentials.Coordinator)
	}
	cmd.AddCommand(&cobra.Command{
		Use: "add ID=ADDRESS", Short: "Add a coordinator that has been started; the others reach it at ADDRESS, host:port", Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error { return g.addNode(cmd, args[0]) },
	}, &cobra.Command{
		Use: "remove ID", Short: "Remove a coordinator, even an unreachable one", Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error { return g.removeNode(cmd, args[0]) },
	})
	return cmd
}

// addNode is metrix coordinators add. node has the form ID=ADDRESS.
func (g *group) addNode(cmd *cobra.Command, node string) error {
	id, address, ok := strings.Cut(node, "=")
	if !ok {
		return cli.Usage(errors.New("name the coordinator and its address, such as c3=10.0.0.7:7000"))
	}
	add := func(ctx context.Context, c *api.Client, _ api.Status) error {
		ctx, cancel := context.WithTimeout(ctx, admissionTime)
		defer cancel()
		return c.AddNode(ctx, id, address)
	}
	return g.listNodesAfter(cmd, add, credentials.Coordinator)
}

// removeNode is metrix coordinators remove.
func (g *group) removeNode(cmd *cobra.Command, id string) error {
	remove := func(ctx context.Context, c *api.Client, s api.Status) error {
		if !slices.ContainsFunc(s.Nodes, func(n api.Node) bool { return n.ID == id }) {
			return cli.Usage(fmt.Errorf("group %s has no coordinator %q; 'metrix coordinators' lists them", cmp.Or(s.Group, g.name), id))
		}
		ctx, cancel := context.WithTimeout(ctx, admissionTime)
		defer cancel()
		return c.RemoveNode(ctx, id)
	}
	return g.listNodesAfter(cmd, remove, credentials.Coordinator)
}

// listNodesAfter connects to the group of coordinators that the flags in g name, makes a change unless that is nil, and prints the
// group's nodes. roles are the roles whose TLS certificates the command accepts.
func (g *group) listNodesAfter(cmd *cobra.Command, change groupChange, roles ...credentials.Role) error {
	s, err := g.statusAfter(cmd, change, roles...)
	if err != nil {
		return err
	}
	return printNodes(cmd.OutOrStdout(), cmd.ErrOrStderr(), s.Nodes)
}

// printNodes writes a row for each node. The summary goes to notes, because scripts count the rows.
func printNodes(out, notes io.Writer, nodes []api.Node) error {
	w := tabwriter.NewWriter(out, 2, 0, 2, ' ', 0)
	for _, n := range nodes {
		role := "follows"
		switch {
		case n.Leader:
			role = "leads"
		case n.Unreachable:
			role = "unreachable"
		}
		fmt.Fprintf(w, "%s\t%s\t%s\n", n.ID, n.Address, role)
	}
	if err := w.Flush(); err != nil {
		return err
	}
	_, err := fmt.Fprintln(notes, api.QuorumSummary(nodes))
	return err
}
