package kube

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/results/report"
	"github.com/metrixml/metrix/retrieval"
)

// Scores is a table of the best and the last evaluation of each run, as the coordinators know them. So it needs no access to the object store.
func (f *Follower) Scores(ctx context.Context, jobs []*Job) (table [][]string, err error) {
	runs, err := f.ask(ctx)
	add := func(title string, s *api.Score) {
		var m retrieval.Metrics
		if s == nil || json.Unmarshal(s.Metrics, &m) != nil {
			return
		}
		if header := report.Header(m); len(table) == 0 || len(header) != len(table[len(table)-1]) {
			table = append(table, header)
		}
		table = append(table, report.Scores(title, m))
	}
	for _, job := range jobs {
		i := slices.IndexFunc(runs, func(r api.RunStatus) bool { return string(r.Run) == job.Run })
		if i < 0 || runs[i].Last == nil {
			continue
		}
		best, last := runs[i].Best, runs[i].Last
		if best != nil && best.Step != last.Step {
			add(fmt.Sprintf("%s (best, step %d)", job.Run, best.Step), best)
		}
		add(fmt.Sprintf("%s (last, step %d)", job.Run, last.Step), last)
	}
	return table, err
}
