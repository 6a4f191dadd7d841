package command

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/cluster/credentials"
	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/results/claim"
	"github.com/metrixml/metrix/internal/results/rundir"
)

func newStatus() *cobra.Command {
	var g group
	var asJSON, verbose bool
	cmd := &cobra.Command{
		Use:   "status [OUT]",
		Short: "Show the stage, progress and workers of active runs",
		Long: `status asks the coordinators that use the NATS server at --nats, or those of the run that is active in the output
folder OUT. It warns of a coordinator that is unreachable or has a slow disk, and of a much slower worker.`,
		Example: "  metrix status runs/demo\n  metrix status --nats nats://nats.metrix:4222",
		Args:    cobra.MaximumNArgs(1),
	}
	g.flags(cmd.Flags())
	cmd.Flags().BoolVar(&asJSON, "json", false, "print one JSON object")
	verboseFlag(cmd.Flags(), &verbose)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		var holder *claim.Holder // a process that writes the folder OUT
		if len(args) == 1 {
			holder = rundir.Writing(cmd.Context(), args[0])
			cluster, err := rundir.ReadCluster(args[0])
			if err != nil && holder != nil {
				return fmt.Errorf("%s is claimed by %s, whose address cannot be read: it is starting, or belongs to another user", args[0], holder)
			} else if err != nil {
				return cli.Usage(err)
			}
			for flag, value := range map[string]string{"nats": cluster.NATS, "group": cluster.Group, "tls": cluster.TLS} { // These values override the environment.
				_ = cmd.Flags().Set(flag, value) // A string flag accepts any value.
			}
		}
		s, err := g.statusAfter(cmd, nil, credentials.Watcher, credentials.Worker, credentials.Coordinator)
		if err != nil && holder != nil {
			return event.LeaderUnreachable.Mark(fmt.Errorf("%s is claimed by %s, which does not answer here; unless it was killed, repeat the command on that host", args[0], holder))
		} else if err != nil && len(args) == 1 {
			return fmt.Errorf("the run in %s does not answer; if it was killed, metrix train with --resume continues it", args[0])
		}
		if err != nil {
			return err
		}
		if asJSON {
			return printJSON(cmd.OutOrStdout(), s)
		}
		return newPrinter(cmd, false).fitToScreen(verbose).Show(statusReport(s)...)
	}
	return cmd
}
