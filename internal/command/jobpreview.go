package command

import (
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/metrixml/metrix/internal/job"
	"github.com/metrixml/metrix/internal/job/dryrun"
	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/message/output"
	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/recipe"
)

// preview prints the dry run of metrix job. A terminal gets only the verdict of each row of a sweep.
func (o *jobOptions) preview(cmd *cobra.Command) error {
	stop, err := o.reachInputs(cmd)
	if err != nil {
		return err
	}
	defer stop()
	view := newPrinter(cmd, false).fitToScreen(o.verbose)
	ctx, end := view.stage(cmd.Context(), estimating)
	preview, err := o.Preview(ctx, job.Request{}) // Planning has sent all events.
	end()
	if err != nil {
		return err
	}
	for _, r := range preview.Runs {
		if err := view.Show(o.previewReport(r.Name, r.Recipe, r.Plan, view.Terms())...); err != nil {
			return err
		}
	}
	command := "This command"
	// Wait is set without the flag if a dry run names files of this machine.
	if o.Wait && !cmd.Flags().Changed("wait") {
		command = "With --wait, which the files of this machine need, this command"
	}
	view.events().Infof("%s does the following without --dry-run:", command)
	for _, step := range preview.Steps {
		label, text := step[0], step[1]
		view.Send(event.Field(label, text))
	}
	return nil
}

// previewReport returns the lines that show the plan of one run. plan is nil if the run's dataset is out of reach.
func (o *jobOptions) previewReport(name string, r *recipe.Recipe, plan *dryrun.Plan, terms output.Terms) (lines output.Report) {
	if plan == nil {
		return output.Report{
			output.Field("dry run", name+": its steps and its time are unknown, since its dataset cannot be read from here; metrix train --dry-run gives them where it can be"),
			output.Field("model", fmt.Sprintf("%s, %d px, %d dimensions", r.Model.Arch, r.Data.Size, r.Model.Dim)),
			output.Field("batch", fmt.Sprintf("%d classes x %s, in %d shard(s)", r.Batch.Classes, usertext.Count(r.Batch.Images, "image", "images"), r.Batch.Shards)),
		}
	}
	if o.Order.Sweeps() {
		plan.Recipe = name
	}
	lines = plan.Report(dryrun.Host{}, terms)
	lines.Detailf("")
	if !o.Order.Sweeps() {
		return lines
	}
	// In a sweep, a terminal shows only the warnings and one line with the verdict. The rest of the plan is for pipes and --verbose.
	for i, line := range lines {
		lines[i] = line.DetailIf(line.Section != output.Warnings && line.Audience == output.Everyone)
	}
	// The verdict replaces the lines that are meant only for a terminal.
	lines = slices.DeleteFunc(lines, func(line output.Line) bool { return line.Audience == output.Summary })
	lines.Add(output.Line{Label: "dry run", Text: name + ": " + plan.Verdict(dryrun.Host{}), Audience: output.Summary, Section: output.Result})
	return lines
}
