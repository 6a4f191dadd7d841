package report

import (
	"bytes"
	"regexp"
	"strings"

	"github.com/metrixml/metrix/internal/message/usertext"
)

// markdown writes the table, its notes and its verdict. If plotted is set, it also shows table.svg.
func (t *Table) markdown(plotted bool) []byte {
	var b bytes.Buffer
	for i, row := range t.Cells() {
		b.WriteString("|")
		for _, cell := range row {
			b.WriteString(" " + markdownText(cell) + " |")
		}
		b.WriteString("\n")
		if i == 0 {
			b.WriteString("|:---|" + strings.Repeat("---:|", len(row)-1) + "\n")
		}
	}
	b.WriteString("\n" + t.Caption() + "\n")
	if plotted {
		b.WriteString("\n![Recall@1 of every row](table.svg)\n")
	}
	for i, note := range t.Notes() {
		if i == 0 {
			b.WriteString("\n")
		}
		b.WriteString("- " + markdownText(note) + "\n")
	}
	b.WriteString("\n" + markdownText(t.Result) + "\n")
	return b.Bytes()
}

// markup escapes what Markdown would take for a cell's end, a link, an HTML element, an entity or a style.
var markup = strings.NewReplacer(`\`, `\\`, "|", `\|`, "<", "&lt;", "&", "&amp;", "](", `]\(`, "*", `\*`, "`", "\\`", "~", `\~`)

// openingUnderscores matches underscores that can begin an emphasis. Underscores inside a word cannot.
var openingUnderscores = regexp.MustCompile(`(^|[^\pL\pN_])_+`)

// markdownText writes a text on one line, so that it stays text both where Markdown is rendered and in a terminal.
func markdownText(text string) string {
	text = openingUnderscores.ReplaceAllStringFunc(markup.Replace(text), func(found string) string {
		return strings.ReplaceAll(found, "_", `\_`)
	})
	return usertext.Line(text)
}
