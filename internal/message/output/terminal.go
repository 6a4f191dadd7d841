package output

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/metrixml/metrix/internal/message/console"
)

// Terminal returns the renderer for a person at a terminal.
func Terminal(c *console.Console) Renderer { return &terminal{console: c} }

// terminal is the Renderer that draws on a console.
type terminal struct {
	console *console.Console
	shown   sync.Map // shown has the onceKey of each line that has been drawn and must not be drawn again.
}

// Shows says that a terminal shows all lines but those that are meant only for pipes and --verbose.
func (*terminal) Shows(a Audience) bool { return a != Detail }

// Terms says that a terminal uses the words of the glossary.
func (*terminal) Terms() Terms { return GlossaryTerms }

// Show draws the lines that a terminal shows, sorted by section. It skips a line that is shown once and has come before.
func (t *terminal) Show(lines ...Line) error {
	lines = Report(lines).Only(Summary)
	slices.SortStableFunc(lines, func(a, b Line) int { return cmp.Compare(a.Section, b.Section) })
	for _, l := range lines {
		if t.repeats(l) {
			continue
		}
		if l.loose {
			t.drawLoose(l)
		} else {
			t.draw(l)
		}
	}
	return nil
}

// repeats reports whether a line that is shown once has come before. It also records that the line has come now.
func (t *terminal) repeats(l Line) bool {
	if l.onceKey == "" {
		return false
	}
	_, again := t.shown.LoadOrStore(l.onceKey, true)
	return again
}

// draw draws one line, abridged if it has a short form. A label that is too long for the margin goes before the text instead.
func (t *terminal) draw(l Line) {
	style, text := cmp.Or(l.Style, console.Plain), cmp.Or(l.Short, l.Text)
	switch {
	case l.Table != nil:
		t.drawTable(style, l.Label, l.Table)
	case l.Label == "" && text == "":
		fmt.Fprintln(t.console)
	case l.Verbatim:
		t.console.Lines(style, l.Label, text)
	case len(l.Label) > console.LabelWidth:
		t.console.Paragraph(style, "", l.Label+" "+text)
	default:
		t.console.Paragraph(style, l.Label, text)
	}
}

// drawLoose draws a loose line, whose text has line ends and indentation of its own. Each line of that text becomes a paragraph,
// without the indentation. Only the first gets the label.
func (t *terminal) drawLoose(l Line) {
	for text := range strings.Lines(strings.TrimSpace(cmp.Or(l.Short, l.Text))) {
		t.draw(Line{Label: l.Label, Text: strings.Join(strings.Fields(text), " ")})
		l.Label = ""
	}
}

// drawTable draws a table, abridged if it has a short form.
func (t *terminal) drawTable(style console.Style, label string, table *Table) {
	rows := table.Rows
	if table.Short != nil {
		rows = table.Short
	}
	if table.Transposed {
		rows = transposed(rows)
	}
	if table.Wrapped {
		t.console.Table(style, label, rows, table.Minor...)
	} else {
		t.console.Columns(style, label, rows)
	}
}

// transposed turns columns into rows. rows[0] is the header, and each other row begins with its title. If there is only one such
// row and its title is empty, the column of titles is left out.
func transposed(rows [][]string) [][]string {
	columns := make([][]string, len(rows[0]))
	for _, row := range rows {
		for i, cell := range row[:min(len(row), len(columns))] {
			columns[i] = append(columns[i], cell)
		}
	}
	if len(rows) == 2 && rows[1][0] == "" {
		return columns[1:]
	}
	return columns
}
