package watch

import (
	"embed"
	"html/template"
	"regexp"
)

//go:embed *.tmpl.html *.css *.js
var files embed.FS

// groupName matches the prefix that metrix train puts before the names of its workers.
var groupName = regexp.MustCompile(`\blocal-\d+-\d+\.`)

// Templates returns the style and the parts that all pages share: see parts.tmpl.html.
func Templates() (*template.Template, error) {
	return template.New("").Funcs(template.FuncMap{
		"colour":  func(i int) int { return i % colours },
		"next":    func(i int) int { return i + 1 },
		"brief":   func(worker string) string { return groupName.ReplaceAllString(worker, "") },
		"drawMap": drawMap,
		"shares":  shares,
		"table":   NewTable,
	}).ParseFS(files, "*")
}

// Table is what the template "table" shows.
type Table struct {
	Header []string
	Rows   [][]string
	Marked int // the row that stands out, or -1
}

// NewTable makes a table of rows, of which the first has the names of the columns.
func NewTable(rows [][]string) *Table { return &Table{rows[0], rows[1:], -1} }

// Name returns the heading of a column, or "". A row can be longer than the header if eval.recall has changed during a run.
func (t *Table) Name(column int) string {
	if column >= len(t.Header) {
		return ""
	}
	return t.Header[column]
}
