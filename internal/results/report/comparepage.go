package report

import (
	"bytes"
	_ "embed"
	"fmt"
	"html/template"
	"slices"

	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/internal/results/watch"
	"github.com/metrixml/metrix/internal/storage/disk"
)

//go:embed compare.tmpl.html
var compareTemplate string

// comparisonPage is what compare.tmpl.html shows.
type comparisonPage struct {
	Verdict, Heading, Caption string
	Scores                    *watch.Table
	Notes                     []string
	Page                      *watch.Page // has the curves and the details
}

// WritePage writes the page that compares the runs of a table: its verdict and scores, and below them the curves and details of runs.
func (t *Table) WritePage(path string, runs []StoredRun) error {
	page, err := newPage(nameKinds(runs)) // nameKinds tells apart the curves of runs that evaluate different images.
	if err != nil {
		return err
	}
	content := comparisonPage{
		Verdict: t.Result, Heading: fmt.Sprint(usertext.Capital(t.scoredImages()), " scores"), Caption: t.Caption(),
		Scores: watch.NewTable(t.Cells()), Notes: t.Notes(), Page: page,
	}
	content.Scores.Marked = slices.IndexFunc(t.Rows, func(r tableRow) bool { return r.Best }) // -1 marks no row.
	parts, err := watch.Templates()
	if err != nil {
		return err
	}
	// The page is built from the templates of the dashboard. spans finds the code in a sentence, between backticks.
	whole, err := parts.New("compare").Funcs(template.FuncMap{"spans": spans}).Parse(compareTemplate)
	if err != nil {
		return err
	}
	var b bytes.Buffer
	if err := whole.Execute(&b, content); err != nil {
		return err
	}
	return disk.WriteOutputFile(path, b.Bytes())
}
