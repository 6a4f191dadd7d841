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
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/run"
)

// removalTime is how long the workers of a run may take to end.
const removalTime = 15 * time.Second

// newRuns returns the command that lists and removes the runs that the coordinators know.
func newRuns() *cobra.Command {
	var g group
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "runs",
		Short: "List the runs that the coordinators know, and remove them",
		Long: `runs lists the runs of a coordinator group. 'remove' deletes runs and their refits from the coordinators, which frees their names and
stops their workers. On Kubernetes, delete the Job first, or it starts new ones. A run's files are not deleted, and a
worker with the same recipe and output folder resumes from them.

The coordinators keep 256 runs. Beyond that they evict the run that ended first, or else the one that has been idle
longest. With TLS, 'remove' needs a worker's or coordinator's certificate.`,
		Example: `  metrix runs --nats nats://nats.metrix:4222
  metrix runs remove photos photos-2 --nats nats://nats.metrix:4222
  kubectl -n metrix exec coordinator-0 -- metrix runs remove photos`,
		Args: cobra.NoArgs,
	}
	f := cmd.PersistentFlags()
	g.flags(f)
	f.BoolVar(&asJSON, "json", false, "print JSON")

	// with calls do on the group, and then lists the runs that are left.
	with := func(cmd *cobra.Command, do func(context.Context, *api.Client, api.Status) error, roles ...credentials.Role) error {
		s, err := g.with(cmd, do, roles...)
		switch {
		case err != nil:
			return err
		case asJSON:
			return printJSON(cmd.OutOrStdout(), s.Runs)
		}
		return printRuns(cmd.OutOrStdout(), s.Runs)
	}
	list := func(cmd *cobra.Command, _ []string) error {
		return with(cmd, nil, credentials.Watcher, credentials.Worker, credentials.Coordinator)
	}
	cmd.RunE = list
	cmd.AddCommand(&cobra.Command{Use: "list", Short: "List the runs", Args: cobra.NoArgs, RunE: list}, &cobra.Command{
		Use: "remove NAME...", Short: "End runs and delete them from the coordinators", Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, names []string) error {
			return with(cmd, func(ctx context.Context, c *api.Client, s api.Status) error {
				for _, name := range names {
					if err := removeRun(ctx, c, run.ID(name), s.Runs, names); err != nil {
						return err
					}
				}
				return nil
			}, credentials.Worker, credentials.Coordinator)
		},
	})
	return cmd
}

// removeRun removes a run's refits and then the run. It skips refits that are in named, the runs that the user has listed.
// A refit's id has only the first 48 characters of its run's id, so for a longer id the output folder decides whose refit it is.
func removeRun(ctx context.Context, c *api.Client, id run.ID, all []api.RunStatus, named []string) error {
	ctx, cancel := context.WithTimeout(ctx, removalTime)
	defer cancel()
	for _, r := range all {
		// A refit's id is RUN-refit-HASH, where HASH has the first 8 hexadecimal digits of the hash of its recipe.
		hash, ok := strings.CutPrefix(string(r.Run), fmt.Sprintf("%.48s-refit-", id))
		if !ok || len(hash) != 8 || strings.Trim(hash, "0123456789abcdef") != "" || slices.Contains(named, string(r.Run)) {
			continue
		}
		own, unknown := c.Describe(ctx, id)
		refit, err := c.Describe(ctx, r.Run)
		if err = cmp.Or(unknown, err); err == nil && (len(id) < 48 || refit.Out == rundir.Refit(own.Out)) {
			err = c.Remove(ctx, r.Run, "its run was removed with 'metrix runs remove'")
		}
		if err != nil && !errors.Is(err, api.ErrUnknownRun) {
			return err
		}
	}
	err := c.Remove(ctx, id, "it was removed with 'metrix runs remove'")
	if errors.Is(err, api.ErrUnknownRun) {
		return cli.Usage(fmt.Errorf("the coordinators know no run %q; 'metrix runs' lists them", id))
	}
	return err
}

func printRuns(out io.Writer, runs []api.RunStatus) error {
	if len(runs) == 0 {
		_, err := fmt.Fprintln(out, "no runs")
		return err
	}
	w := tabwriter.NewWriter(out, 2, 0, 2, ' ', 0)
	fmt.Fprintln(w, "run\tphase\tsince\tworkers\tstep\tbest Recall@1")
	for _, r := range runs {
		best := "-"
		if r.Best != nil {
			best = fmt.Sprintf("%.2f%%%s", 100*r.Best.RecallAt1, onImages(r.Best))
			if r.Best.Replaces {
				best += " (last)"
			}
		}
		step := r.Step
		if r.Checkpoint != nil {
			step = max(step, r.Checkpoint.Step)
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%d\t%d\t%s\n", r.Run, r.Phase, r.Since.Format(time.DateTime), len(r.Members), step, best)
	}
	return w.Flush()
}
