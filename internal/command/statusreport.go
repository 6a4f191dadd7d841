package command

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/message/output"
	"github.com/metrixml/metrix/internal/results/stage"
)

// This file has the output of metrix status. A pipe shows a line as its Prefix and Text, and a terminal as its Label and Short, or Text
// if Short is empty. Details appear only in a pipe or with --verbose, and lines for output.Summary only on a terminal.

// statusReport says what the runs are doing, and what needs attention. The leader and each worker's figures are details.
// The nodes of s are the coordinators of its group, and the term is that of Raft.
func statusReport(s api.Status) (lines output.Report) {
	lines.Detailf("group %s: leader %s, term %d, %d node(s)", s.Group, s.Leader, s.Term, len(s.Nodes))
	if len(s.Nodes) > 1 {
		// The summary says how many coordinators answer, and how many more may fail.
		lines.Add(output.Line{Label: "group", Text: api.QuorumSummary(s.Nodes)})
	}
	for _, text := range api.NodeWarnings(s.Nodes) {
		lines.Add(output.Warning("Warning: ", text))
	}
	if len(s.Runs) == 0 {
		lines.Add(output.Line{Label: "run", Text: "no runs"})
	}
	for i, r := range s.Runs {
		lines.Add(output.Line{}.DetailIf(i == 0)) // An empty line precedes each run, but on a terminal not the first.
		lines.Add(runLines(&r)...)
		lines.Add(memberTable(&r)...)
		// The warnings are made twice, in the same order: a terminal shows them with the workers' short names. The section Facts
		// keeps them beside their run, and EachTime keeps a terminal from dropping one that an earlier run has had, too.
		shortWarnings := runWarnings(withShortNames(r))
		for k, line := range runWarnings(&r) {
			lines.Add(line.Abridged(shortWarnings[k].Short).In(output.Facts).EachTime())
		}
	}
	return lines
}

// runLines say how far a run is: what it is doing, with how many workers, its step, its score and its last checkpoint.
func runLines(r *api.RunStatus) (lines output.Report) {
	// The phase is the coordinator's, such as waiting or running. A stage is more precise, but a run need not be in one.
	activity := stage.Of(r)
	doing := cmp.Or(activity.Stage, string(r.Phase))
	if progress := activity.String(); progress != "" {
		doing += ": " + progress
	}
	// Since is when the phase began, and Reason is why the latest plan has replaced the one before.
	heading := fmt.Sprintf("%s: %s since %s, generation %d (%s)", r.Run, r.Phase, r.Since.Format(time.DateTime), r.Generation, r.Reason)
	lines.Add(output.Line{Label: "run", Prefix: "run ", Text: heading, Short: fmt.Sprintf("%s, %s", r.Run, doing)})
	if activity.Stage != "" {
		lines.Detailf("  %s", doing)
	}
	if r.Phase.Over() {
		lines.Add(output.Line{Label: "reason", Text: r.Reason, Audience: output.Summary})
	} else {
		lines.Add(output.Line{Label: "workers", Text: workersText(r), Audience: output.Summary})
	}
	// stepFigures are the loss and the throughput, as far as they are known.
	figures := strings.Join(append([]string{fmt.Sprint(r.Step)}, stepFigures(r)...), ", ")
	lines.Add(output.Line{Label: "step", Prefix: "  step ", Text: figures}.DetailIf(r.Step == 0))
	if best := r.Best; best != nil {
		// scoreImagesPhrase gives a phrase such as " on test images".
		score := fmt.Sprintf("Recall@1 %.2f%% at step %d%s", 100*best.RecallAt1, best.Step, scoreImagesPhrase(best))
		label := rankOf(best) // "best", or "last" for a run that selects no model
		lines.Add(output.Line{Label: label, Prefix: "  " + label + " ", Text: score})
	}
	if c := r.Checkpoint; c != nil {
		step := fmt.Sprint("step ", c.Step)
		lines.Add(output.Line{Label: "saved", Prefix: "  checkpoint of ", Text: step + ": " + c.Path, Short: step})
	}
	return lines
}

// memberTable has the figures of each worker, as details.
func memberTable(r *api.RunStatus) (lines output.Report) {
	if len(r.Members) == 0 {
		return nil
	}
	lines.Add(output.Aligned("  rank", "worker\thost\tshards\tstep\timages/s\twaiting\tlast heartbeat"))
	for _, m := range r.Members {
		// A spare is a worker that has no rank, and so computes no shard of the batch.
		rank := "spare"
		if m.Rank != api.NoRank {
			rank = fmt.Sprint(m.Rank)
		}
		// waiting is the share of the worker's step that goes into communication, and Silence the seconds since its last heartbeat.
		lines.Add(output.Aligned("  "+rank, "%s\t%s\t%d of %d\t%d\t%.0f\t%.0f %%\t%.1f s ago",
			m.Worker, m.Host, m.Shards.Count, r.Shards, m.Progress.Step, m.Progress.ImagesPerSecond, 100*waiting(m), m.Silence))
	}
	return lines.Only(output.Detail)
}

// runWarnings name the workers that are slow, faulty or left out. The first argument of output.Warning is its prefix in a pipe.
func runWarnings(r *api.RunStatus) (lines output.Report) {
	if slow := slowest(r.Members); slow != "" {
		lines.Add(output.Warning("  ", "the others wait for "+slow+"; with a lower --weight it would get fewer shards"))
	}
	// slowLink names a link between two workers at which the exchange of gradients waits unusually long.
	if text := slowLink(r.Members); text != "" {
		lines.Add(output.Warning("  ", text))
	}
	for _, fault := range faults(r) {
		lines.Add(output.Warning("  FAULT: ", fault))
	}
	if text := modelWarning(r); text != "" {
		lines.Add(output.Warning("  Warning: ", text))
	}
	for _, a := range r.Absent {
		// Absent lists the hosts whose workers must wait before they may join again.
		text := fmt.Sprintf("LEFT OUT for %.0f s more: worker %s on %s: %s", a.Seconds, a.Worker, a.Host, a.Reason)
		lines.Add(output.Warning("  ", text))
	}
	return lines
}

// startTimeSuffix matches the time in nanoseconds that ends a worker's default name. For people, its host and process id are enough.
var startTimeSuffix = regexp.MustCompile(`-\d{19}\b`)

// withShortNames returns a copy of a run's status in which the names of the workers lack their start time.
func withShortNames(r api.RunStatus) *api.RunStatus {
	r.Members = slices.Clone(r.Members)
	for i, m := range r.Members {
		r.Members[i].Worker = startTimeSuffix.ReplaceAllString(m.Worker, "")
	}
	r.Absent = slices.Clone(r.Absent)
	for i, a := range r.Absent {
		r.Absent[i].Worker = startTimeSuffix.ReplaceAllString(a.Worker, "")
	}
	return &r
}

// workersText counts the workers of a run and their hosts.
func workersText(r *api.RunStatus) string {
	hosts, spares := map[string]bool{}, 0
	for _, m := range r.Members {
		hosts[m.Host] = true
		if m.Rank == api.NoRank {
			spares++
		}
	}
	text := fmt.Sprintf("%d on %d host(s), for %d shard(s)", len(r.Members), len(hosts), r.Shards)
	if spares > 0 && r.Phase == api.Running {
		text += fmt.Sprintf("; %d of them are spares", spares)
	}
	return text
}

// faults are the problems that the workers of a run report.
func faults(r *api.RunStatus) (all []string) {
	for _, m := range r.Members {
		if m.Progress.Fault != "" {
			all = append(all, m.Worker+": "+m.Progress.Fault)
		}
	}
	return all
}

// modelWarning returns the first warning of a run's workers about its model or its network, or "". All workers are asked, since
// a worker that has just joined may not know the warning yet.
func modelWarning(r *api.RunStatus) (text string) {
	for _, m := range r.Members {
		text = cmp.Or(text, m.Progress.Warning)
	}
	return text
}
