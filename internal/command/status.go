package command

import (
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/cluster/credentials"
	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/results/claim"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/results/stage"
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
		var writer *claim.Holder
		if len(args) == 1 {
			writer = rundir.Writing(cmd.Context(), args[0])
			a, err := rundir.ReadCluster(args[0])
			if err != nil && writer != nil {
				return fmt.Errorf("%s is claimed by %s, whose address cannot be read: it is starting, or belongs to another user", args[0], writer)
			} else if err != nil {
				return cli.Usage(err)
			}
			for flag, value := range map[string]string{"nats": a.NATS, "group": a.Group, "tls": a.TLS} { // whatever the environment says
				_ = cmd.Flags().Set(flag, value) // they are texts
			}
		}
		s, err := g.with(cmd, nil, credentials.Watcher, credentials.Worker, credentials.Coordinator)
		if err != nil && writer != nil {
			return event.LeaderUnreachable.Mark(fmt.Errorf("%s is claimed by %s, which does not answer here; unless it was killed, repeat the command on that host", args[0], writer))
		} else if err != nil && len(args) == 1 {
			return fmt.Errorf("the run in %s does not answer; if it was killed, metrix train with --resume continues it", args[0])
		}
		if err != nil {
			return err
		}
		if asJSON {
			return printJSON(cmd.OutOrStdout(), s)
		}
		say := newPrinter(cmd, false).briefly(verbose)
		if say.brief {
			say.status(s)
			return nil
		}
		return printStatus(cmd.OutOrStdout(), s)
	}
	return cmd
}

func printStatus(out io.Writer, s api.Status) error {
	fmt.Fprintf(out, "group %s: leader %s, term %d, %d node(s)\n", s.Group, s.Leader, s.Term, len(s.Nodes))
	if len(s.Nodes) > 1 {
		fmt.Fprintln(out, api.QuorumSummary(s.Nodes))
	}
	for _, text := range api.NodeWarnings(s.Nodes) {
		fmt.Fprintln(out, "Warning:", text)
	}
	if len(s.Runs) == 0 {
		fmt.Fprintln(out, "no runs")
	}
	for _, r := range s.Runs {
		fmt.Fprintf(out, "\nrun %s: %s since %s, generation %d (%s)\n", r.Run, r.Phase, r.Since.Format(time.DateTime), r.Generation, r.Reason)
		if now := stage.Of(&r); now.Stage != "" {
			fmt.Fprintln(out, strings.TrimSuffix(fmt.Sprintf("  %s: %v", now.Stage, now), ": "))
		}
		fmt.Fprintln(out, strings.Join(append([]string{fmt.Sprint("  step ", r.Step)}, stepFigures(&r)...), ", "))
		if r.Best != nil {
			fmt.Fprintf(out, "  %s Recall@1 %.2f%% at step %d%s\n", rankOf(r.Best), 100*r.Best.RecallAt1, r.Best.Step, onImages(r.Best))
		}
		if r.Checkpoint != nil {
			fmt.Fprintf(out, "  checkpoint of step %d: %s\n", r.Checkpoint.Step, r.Checkpoint.Path)
		}
		if err := printMembers(out, r); err != nil {
			return err
		}
		for _, a := range r.Absent {
			fmt.Fprintf(out, "  LEFT OUT for %.0f s more: worker %s on %s: %s\n", a.Seconds, a.Worker, a.Host, a.Reason)
		}
	}
	return nil
}

func printMembers(out io.Writer, r api.RunStatus) error {
	if len(r.Members) == 0 {
		return nil
	}
	w := tabwriter.NewWriter(out, 2, 0, 2, ' ', 0)
	fmt.Fprintln(w, "  rank\tworker\thost\tshards\tstep\timages/s\twaiting\tlast heartbeat")
	for _, m := range r.Members {
		rank := "spare"
		if m.Rank != api.NoRank {
			rank = fmt.Sprint(m.Rank)
		}
		fmt.Fprintf(w, "  %s\t%s\t%s\t%d of %d\t%d\t%.0f\t%.0f %%\t%.1f s ago\n",
			rank, m.Worker, m.Host, m.Shards.Count, r.Shards, m.Progress.Step, m.Progress.ImagesPerSecond, 100*waiting(m), m.Silence)
	}
	if err := w.Flush(); err != nil {
		return err
	}
	if slow := slowest(r.Members); slow != "" {
		fmt.Fprintf(out, "  the others wait for %s; with a lower --weight it would get fewer shards\n", slow)
	}
	if text := hop(r.Members); text != "" {
		fmt.Fprintln(out, "  "+text)
	}
	for _, fault := range faults(&r) {
		fmt.Fprintln(out, "  FAULT:", fault)
	}
	if text := modelWarning(&r); text != "" {
		fmt.Fprintln(out, "  Warning:", text)
	}
	return nil
}
