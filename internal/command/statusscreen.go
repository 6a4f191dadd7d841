package command

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/message/console"
	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/internal/results/stage"
)

// status shows what the runs are doing, and what needs attention. The leader and each worker's figures are left to --verbose.
func (p *printer) status(s api.Status) {
	if len(s.Runs) == 0 {
		p.field("run", "The coordinators have no runs.")
	}
	for i, r := range s.Runs {
		if i > 0 {
			fmt.Fprintln(p.out)
		}
		p.runStatus(&r)
	}
	if len(s.Nodes) > 1 {
		p.field("group", api.QuorumSummary(s.Nodes))
	}
	for _, text := range api.NodeWarnings(s.Nodes) {
		p.console.Paragraph(console.Warning, "warning", usertext.Sentence(text))
	}
}

// startTime matches the end of a worker's default name, which its host and process id make redundant for people.
var startTime = regexp.MustCompile(`-\d{19}\b`)

func (p *printer) runStatus(r *api.RunStatus) {
	field := func(label, text string) { p.console.Paragraph(console.Plain, label, text) }
	now := stage.Of(r)
	field("run", strings.TrimSuffix(fmt.Sprintf("%s, %s: %v", r.Run, cmp.Or(now.Stage, string(r.Phase)), now), ": "))
	if r.Phase.Over() {
		field("reason", r.Reason)
	} else {
		field("workers", workersText(r))
	}
	if r.Step > 0 {
		field("step", strings.Join(append([]string{fmt.Sprint(r.Step)}, stepFigures(r)...), ", "))
	}
	if r.Best != nil {
		field(rankOf(r.Best), fmt.Sprintf("Recall@1 %.1f %% at step %d%s", 100*r.Best.RecallAt1, r.Best.Step, onImages(r.Best)))
	}
	if r.Checkpoint != nil {
		field("saved", fmt.Sprint("step ", r.Checkpoint.Step))
	}
	warnings := append(faults(r), modelWarning(r), hop(r.Members))
	for _, a := range r.Absent {
		warnings = append(warnings, fmt.Sprintf("worker %s on %s is left out for %.0f s more: %s", a.Worker, a.Host, a.Seconds, a.Reason))
	}
	if slow := slowest(r.Members); slow != "" {
		warnings = append(warnings, "the other workers wait for "+slow)
	}
	for _, text := range warnings {
		if text != "" {
			p.console.Paragraph(console.Warning, "warning", usertext.Sentence(startTime.ReplaceAllString(text, "")))
		}
	}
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
