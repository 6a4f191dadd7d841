package command

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/metrixml/metrix/internal/job"
	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/message/output"
	"github.com/metrixml/metrix/internal/message/progress"
	"github.com/metrixml/metrix/internal/results/report"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/runner/kube"
	"github.com/metrixml/metrix/internal/storage/vfs"
)

// This file shows how the Kubernetes Jobs of metrix job go, and what they end with. A jobOptions embeds a kube.Submission: Order is
// what the user has asked for, Runs are the runs that it was planned as, and Jobs are the Jobs that train them.

// infoWriter takes whole lines, and sends them as events for every reader.
type infoWriter struct{ events event.Sink }

func (w infoWriter) Write(lines []byte) (int, error) {
	w.events.Infof("%s", lines)
	return len(lines), nil
}

// jobState shows the present state of the Jobs in the live line, or removes that line for an empty text. It is kube.Follower.Live.
func (p *printer) jobState(text string) {
	if text == "" {
		p.clear()
		return
	}
	p.live(progress.Status{Stage: "job", What: text})
}

// conclude prints the summaries or the table of Jobs that have ended, and how to go on. Its error names the Jobs that have failed.
func (o *jobOptions) conclude(cmd *cobra.Command, view *printer) error {
	var failed []string
	for _, j := range o.Jobs {
		if j.Failure != "" {
			failed = append(failed, j.Name)
		}
	}
	var failure error
	if len(failed) > 0 {
		failure = fmt.Errorf("failed: %s", strings.Join(failed, ", "))
	}
	// There is nothing to print if all runs have failed. Only a sweep prints its results despite some failures.
	allFailed := len(failed) == len(o.Runs)
	if allFailed || failure != nil && !o.Order.Sweeps() {
		return failure
	}
	err := o.summarize(cmd, view)
	// Fetches says that the output folder is on this machine, where it must be readable. An output elsewhere may be out of reach.
	switch {
	case o.Fetches() && err != nil:
		return errors.Join(failure, err)
	case err != nil:
		view.events().Infof("\nThe scores are in each run's result.json, which cannot be read from here: %v", err)
	}
	o.advise(view)
	return failure
}

// advise names the reports of runs that are on this machine, or else the command that fetches them.
func (o *jobOptions) advise(view *printer) {
	if o.Fetches() {
		for _, r := range o.Runs {
			// The runs of a sweep, which have a Row, and twins are not named.
			if r.Row == nil && !r.Twin {
				view.Send(event.Field("report", rundir.ReportFile(r.Out)))
			}
		}
		return
	}
	// The command fetches the last run's folder if that holds all runs, as it holds its twin. Otherwise it fetches the whole output.
	from := o.Runs[len(o.Runs)-1].Out
	isOutside := func(r kube.Planned) bool { return !strings.HasPrefix(r.Out+"/", from+"/") }
	if o.Order.Sweeps() || slices.ContainsFunc(o.Runs, isOutside) {
		from = o.Order.Out
	}
	next := []string{"fetch", from}
	// A folder on a volume is fetched through a pod, which needs the volume, an image and the namespace.
	for _, v := range o.Volumes {
		if v.Holds(from) {
			next = append(next, "--volume", v.Claim+":"+v.Path, "--image", o.Image)
		}
	}
	// fetch finds the default namespace by itself if the chart, which has the small store, is installed there.
	isStoreElsewhere := kube.InSmallStore(from) && o.Namespace != kube.DefaultNamespace
	if o.Mounted(from) || isStoreElsewhere {
		next = append(next, "--namespace", o.Namespace)
	}
	blank := output.Line{Audience: output.Detail}
	_ = view.Show(blank, view.next(next...)) // The Jobs' own error matters more.
}

// summarize prints the results. If this machine cannot read the output, a temporary pod reads it.
func (o *jobOptions) summarize(cmd *cobra.Command, view *printer) error {
	ctx, out := cmd.Context(), o.Order.Out
	if o.Fetches() {
		return view.results(ctx, out, o.Runs)
	}
	// An object store is tried from here first. A folder on a volume (Mounted) can be read only by a pod.
	if stop, err := reachSmallStore(cmd, o.Namespace, out); err == nil {
		isRead := !o.Mounted(out) && view.results(ctx, out, o.Runs) == nil
		stop()
		if isRead {
			return nil
		}
	}
	return o.Summarize(ctx, view.out) // This method of the Submission starts the pod.
}

// results prints the table of the runs of a sweep, which it also writes to their folder, and the summaries of other runs.
func (p *printer) results(ctx context.Context, out string, runs []kube.Planned) error {
	// Only the runs of a sweep have a Row.
	if runs[0].Row == nil {
		return p.summaries(ctx, runs)
	}
	table, err := kube.Table(ctx, out, runs, p.Send)
	if err != nil {
		return err
	}
	return p.Show(sweepReport(table, vfs.Join(out, report.TableFile("", "md")))...)
}

// summaries prints the summary with which metrix train ends, for each run together with its twin without mixup.
func (p *printer) summaries(ctx context.Context, runs []kube.Planned) error {
	var folders []string // the folders of the next summary: the twin's, if there is one, and then the run's
	for i, r := range runs {
		folders = append(folders, r.Out)
		// A twin precedes its run, and its folder is inside the run's. It is summarised together with that run.
		isTwinOfNext := i+1 < len(runs) && strings.HasPrefix(r.Out, runs[i+1].Out+"/")
		if isTwinOfNext {
			continue
		}
		ran, err := report.ReadOwn(ctx, nil, folders)
		if err != nil {
			return err
		}
		folders = nil
		// ran has what was read from each folder, so the run itself is its last.
		own := job.Run{Recipe: ran[len(ran)-1].Recipe, Out: r.Out, Steps: r.Outline.Steps}
		if own.Result, err = rundir.FetchResult(ctx, r.Out); err != nil {
			return err
		}
		own.Result = withCurrentThreshold(own.Result, ran)
		p.events().Infof("\n%s: %s", r.ID, r.Title)
		s := report.Summarize(ran)
		lines, err := runReport(own, r.Outline, ran, s)
		if err != nil {
			return err
		}
		if r.Finished { // The run had finished before this command.
			lines.Add(output.Line{Text: job.Earlier{}.NothingTrained(r.Out), Section: output.Scores})
		}
		if err := p.Show(append(lines, verdictLine(s))...); err != nil {
			return err
		}
	}
	return nil
}
