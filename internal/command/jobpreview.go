package command

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/metrixml/metrix/internal/job"
	"github.com/metrixml/metrix/internal/job/dryrun"
)

// preview prints the dry run of metrix job. A terminal gets only the verdict of each row of a sweep.
func (o *jobOptions) preview(cmd *cobra.Command) error {
	stop, err := o.reachInputs(cmd)
	if err != nil {
		return err
	}
	defer stop()
	say := newPrinter(cmd, false).briefly(o.verbose)
	ctx, end := say.stage(cmd.Context(), estimating)
	preview, err := o.Preview(ctx, job.Request{Say: func(string, ...any) {}}) // Planning has said it all.
	end()
	if err != nil {
		return err
	}
	for _, r := range preview.Runs {
		switch {
		case r.Plan == nil:
			say.field("dry run", r.Name+": its steps and its time are unknown, since its dataset cannot be read from here; metrix train --dry-run gives them where it can be")
			model, batch := r.Recipe.Model, r.Recipe.Batch
			say.field("model", fmt.Sprintf("%s, %d px, %d dimensions", model.Arch, r.Recipe.Data.Size, model.Dim))
			say.field("batch", fmt.Sprintf("%d classes x %d images, in %d shard(s)", batch.Classes, batch.Images, batch.Shards))
		case say.brief && o.Order.Sweeps():
			say.warnings(r.Plan.Advice)
			say.field("dry run", r.Name+": "+r.Plan.Verdict(dryrun.Host{}))
		case say.brief:
			say.plan(r.Plan, dryrun.Host{})
		default:
			if o.Order.Sweeps() {
				r.Plan.Recipe = r.Name
			}
			err = r.Plan.Print(say.out)
			fmt.Fprintln(say.out)
		}
		if err != nil {
			return err
		}
	}
	command := "This command"
	if o.Wait && !cmd.Flags().Changed("wait") {
		command = "With --wait, which the files of this machine need, this command"
	}
	say.note("%s does the following without --dry-run:", command)
	for _, step := range preview.Steps {
		say.field(step[0], step[1])
	}
	return nil
}
