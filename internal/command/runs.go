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

// removalTimeout limits the removal of one run together with its refits, which waits for their workers to end.
const removalTimeout = 15 * time.Second

// newRuns returns the command that lists and removes the runs that the coordinators know.
func newRuns() *cobra.Command {
	var coordinators group // the flags with which the command reaches the coordinators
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
	flags := cmd.PersistentFlags()
	coordinators.flags(flags)
	flags.BoolVar(&asJSON, "json", false, "print JSON")

	// listAfter makes a change in the group of coordinators, unless change is nil, and then lists the runs that are left. With TLS, the
	// command needs the certificate of one of the roles. A Watcher's certificate is enough to list, but not to remove.
	listAfter := func(cmd *cobra.Command, change groupChange, roles ...credentials.Role) error {
		status, err := coordinators.statusAfter(cmd, change, roles...)
		switch {
		case err != nil:
			return err
		case asJSON:
			return printJSON(cmd.OutOrStdout(), status.Runs)
		}
		return printRuns(cmd.OutOrStdout(), status.Runs)
	}
	list := func(cmd *cobra.Command, _ []string) error {
		return listAfter(cmd, nil, credentials.Watcher, credentials.Worker, credentials.Coordinator)
	}
	remove := func(cmd *cobra.Command, names []string) error {
		return listAfter(cmd, removalOfRuns(names), credentials.Worker, credentials.Coordinator)
	}
	cmd.RunE = list // Without a subcommand, runs lists.
	cmd.AddCommand(
		&cobra.Command{Use: "list", Short: "List the runs", Args: cobra.NoArgs, RunE: list},
		&cobra.Command{Use: "remove NAME...", Short: "End runs and delete them from the coordinators", Args: cobra.MinimumNArgs(1), RunE: remove},
	)
	return cmd
}

// removalOfRuns returns the change that removes the named runs with their refits. It stops at the first error.
// A groupChange gets the group's status from before the change, whose runs are searched for refits.
func removalOfRuns(names []string) groupChange {
	return func(ctx context.Context, c *api.Client, before api.Status) error {
		for _, name := range names {
			if err := removeRun(ctx, c, run.ID(name), before.Runs, names); err != nil {
				return err
			}
		}
		return nil
	}
}

// A refit's id is RUN-refit-HASH. RUN is the id of its run, cut to refitPrefixLength, and HASH begins the hash of its recipe.
// The two lengths must agree with the format in internal/job/runs.go, which makes the id.
const (
	refitPrefixLength = 48
	refitHashLength   = 8
)

// mayBeRefitOf reports whether candidate has the form that the ids of the refits of the run parentID have.
func mayBeRefitOf(candidate, parentID run.ID) bool {
	hash, ok := strings.CutPrefix(string(candidate), fmt.Sprintf("%.*s-refit-", refitPrefixLength, parentID))
	return ok && len(hash) == refitHashLength && strings.Trim(hash, "0123456789abcdef") == ""
}

// removeRefit removes the run refitID, for which mayBeRefitOf holds, unless it belongs to another run than parentID. That is possible if
// parentID is so long that it was cut. The output folders then decide, since a refit writes into a subfolder of its run's.
func removeRefit(ctx context.Context, c *api.Client, refitID, parentID run.ID) error {
	parent, parentErr := c.Describe(ctx, parentID)
	refit, refitErr := c.Describe(ctx, refitID)
	if err := cmp.Or(parentErr, refitErr); err != nil {
		return err
	}
	mayBeCut := len(parentID) >= refitPrefixLength // Other runs may then have refits with the same prefix.
	if mayBeCut && refit.Out != rundir.Refit(parent.Out) {
		return nil
	}
	return c.Remove(ctx, refitID, "its run was removed with 'metrix runs remove'")
}

// removeRun removes a run's refits and then the run. It skips refits that are in namedByUser, since those get their own call.
// all has all runs of the group. The refits go first, because removeRefit needs the run's spec. Client.Remove ends a run that is not
// over, with the given reason, and waits until its workers have left.
func removeRun(ctx context.Context, c *api.Client, id run.ID, all []api.RunStatus, namedByUser []string) error {
	ctx, cancel := context.WithTimeout(ctx, removalTimeout)
	defer cancel()
	for _, r := range all {
		if !mayBeRefitOf(r.Run, id) || slices.Contains(namedByUser, string(r.Run)) {
			continue
		}
		if err := removeRefit(ctx, c, r.Run, id); err != nil && !errors.Is(err, api.ErrUnknownRun) {
			return err
		}
	}
	err := c.Remove(ctx, id, "it was removed with 'metrix runs remove'")
	if errors.Is(err, api.ErrUnknownRun) {
		return cli.Usage(fmt.Errorf("the coordinators know no run %q; 'metrix runs' lists them", id))
	}
	return err
}

// printRuns prints a table with a line for each run.
func printRuns(out io.Writer, runs []api.RunStatus) error {
	if len(runs) == 0 {
		_, err := fmt.Fprintln(out, "no runs")
		return err
	}
	// The columns are aligned with spaces, and at least two apart.
	w := tabwriter.NewWriter(out, 2, 0, 2, ' ', 0)
	fmt.Fprintln(w, "run\tphase\tsince\tworkers\tstep\tbest Recall@1")
	for _, r := range runs {
		best := "-"
		if r.Best != nil {
			best = fmt.Sprintf("%.2f%%%s", 100*r.Best.RecallAt1, scoreImagesPhrase(r.Best)) // The suffix is a text such as " on test images".
			if r.Best.Replaces {                                                            // The run delivers its latest model whatever it scores, so this is the last score.
				best += " (last)"
			}
		}
		// r.Step is what the members report. A run that has lost them has still come as far as its checkpoint.
		step := r.Step
		if r.Checkpoint != nil {
			step = max(step, r.Checkpoint.Step)
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%d\t%d\t%s\n", r.Run, r.Phase, r.Since.Format(time.DateTime), len(r.Members), step, best)
	}
	return w.Flush()
}
