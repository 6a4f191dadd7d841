package report

import (
	"bytes"
	"embed"
	"encoding/base64"
	"errors"
	"fmt"
	"html/template"
	"io/fs"
	"slices"
	"strconv"
	"strings"

	"github.com/metrixml/metrix/internal/message/output"
	"github.com/metrixml/metrix/internal/message/storedtext"
	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/internal/results/history"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/results/summary"
	"github.com/metrixml/metrix/internal/results/watch"
	"github.com/metrixml/metrix/internal/storage/disk"
)

//go:embed report.tmpl.html report.css report.js
var files embed.FS

// document is what report.tmpl.html shows.
type document struct {
	*summary.Run
	AllScores    [][]string
	Remarks      []string          // Run.Remarks, reworded for the page
	Analysis     *history.Analysis // nil for unfinished runs and those of earlier releases
	AnalysesLast bool              // Analysis is of a later step than the scores
	Sample       *watch.Sample     // sample neighbours, shown if there is no Analysis; nil before the first evaluation
	Page         *watch.Page       // has the curves and the details
}

// writeReport writes the report of the last of runs to path. s is the summary of that run, and any other of runs is its twin.
func writeReport(path string, s *summary.Run, runs []StoredRun) error {
	page, err := render(s, runs)
	if err != nil {
		return err
	}
	return disk.WriteFile(path, page)
}

func render(s *summary.Run, runs []StoredRun) ([]byte, error) {
	page, err := newPage(runs)
	if err != nil {
		return nil, err
	}
	last := len(runs) - 1 // the run that the report is about
	scores, _ := AllScores(runs, output.GlossaryTerms)
	// Telling leaves out the recalls that are 100% in every row.
	d := &document{Run: s, AllScores: scores.Telling(), Page: page}
	for _, remark := range s.Remarks {
		d.Remarks = append(d.Remarks, storedtext.InGlossaryTerms(remark, s.Data.Description))
	}
	if samples := page.Runs[last].Neighbours; len(samples) > 0 {
		d.Sample = &samples[0]
	}
	d.readAnalysis(runs[last])
	if (summary.Source{Result: runs[last].result}).HasNoScore() {
		d.AllScores = nil
	}
	t, err := watch.Templates()
	if err != nil {
		return nil, err
	}
	t.Funcs(template.FuncMap{"percent": Percent, "count": usertext.Count, "spans": spans, "jpeg": jpegURL, "tint": tint})
	if _, err := t.ParseFS(files, "*"); err != nil {
		return nil, err
	}
	var b bytes.Buffer
	if err := t.ExecuteTemplate(&b, "report.tmpl.html", d); err != nil {
		return nil, err
	}
	return b.Bytes(), nil
}

// readAnalysis loads the run's error analysis, unless training has continued since it was written.
func (d *document) readAnalysis(r StoredRun) {
	a, err := rundir.ReadAnalysis(r.out)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		d.Remarks = append(d.Remarks, "Left out of this report: "+err.Error())
	}
	if err != nil || !r.result.Ended() {
		return
	}
	best := r.result.Steps
	if r.result.Best != nil {
		best = r.result.Best.Step
	}
	// The analysis must be of the best or of the last model. Any other is left from before the run was extended.
	if a.Step == int64(best) || a.Step == int64(r.result.Steps) {
		d.Analysis = a
		d.AnalysesLast = a.Step != int64(best)
	}
}

// Subtitle names the method, the backbone and the data.
func (d *document) Subtitle() string {
	parts := []string{usertext.Capital(d.Method), d.Backbone}
	if d.Data.Name != "" && d.Data.Name != d.Name {
		parts = append(parts, d.Data.Name)
	}
	if d.Data.Images > 0 {
		parts = append(parts, fmt.Sprintf("%d images of %d classes", d.Data.Images, d.Data.Classes))
	}
	return strings.Join(parts, " · ")
}

// Heads is the table of the candidates of a head search; nil if none was validated.
func (d *document) Heads() *watch.Table {
	t := watch.NewTable(CandidateTable(d.Candidates, output.GlossaryTerms))
	if len(t.Header) == 1 { // The table has only the column of names, and no scores.
		return nil
	}
	t.Marked = slices.IndexFunc(d.Candidates, func(c scoring.Candidate) bool { return c.Chosen })
	// CandidateTable marks the chosen head for a terminal, so the names are written again for the page.
	for i, c := range d.Candidates {
		t.Rows[i][0] = c.String()
		if c.Chosen {
			t.Rows[i][0] += " ✓ chosen"
		}
	}
	return t
}

// ClassTable has the scores by class.
func (d *document) ClassTable() [][]string {
	rows := [][]string{{"", "queries", "R@1", "MAP@R"}}
	for _, c := range d.Analysis.ByClass {
		rows = append(rows, []string{c.Class, strconv.Itoa(c.Queries), Percent(c.RecallAt1), Percent(c.MAPAtR)})
	}
	return rows
}

// span is a part of a sentence.
type span struct {
	Text string
	Code bool
}

// spans splits a sentence at its backticks, if they come in pairs.
func spans(sentence string) (all []span) {
	if strings.Count(sentence, "`")%2 == 1 {
		return []span{{Text: sentence}}
	}
	for i, text := range strings.Split(sentence, "`") {
		all = append(all, span{text, i%2 == 1})
	}
	return all
}

func jpegURL(data []byte) template.URL {
	return template.URL("data:image/jpeg;base64," + base64.StdEncoding.EncodeToString(data))
}
