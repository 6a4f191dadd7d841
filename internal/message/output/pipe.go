package output

import (
	"bytes"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"

	"github.com/metrixml/metrix/internal/message/usertext"
)

// Pipe returns the renderer for pipes, files and --verbose.
func Pipe(out io.Writer) Renderer { return pipe{out} }

// pipe is the Renderer that writes plain text. It shows all lines but those for Summary, which are for terminals only.
type pipe struct{ out io.Writer }

func (pipe) Shows(a Audience) bool { return a != Summary }

func (pipe) Terms() Terms { return ScriptTerms }

func (p pipe) Show(lines ...Line) error {
	text := Report(lines).String()
	if text == "" {
		return nil
	}
	_, err := io.WriteString(p.out, text)
	return err
}

// String returns the report as a pipe gets it. Consecutive lines whose prefixes end with a tab form a block, whose texts start in one
// column.
func (r Report) String() string {
	var text bytes.Buffer // Writing to it cannot fail.
	aligned := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	for _, l := range r.Only(Detail) {
		if strings.HasSuffix(l.Prefix, "\t") {
			fmt.Fprintln(aligned, l.Prefix+l.Text)
			continue
		}
		_ = aligned.Flush() // Any other line ends the block, which must reach text first.
		if l.Table != nil {
			writeTable(&text, l.Table.Rows)
		} else {
			fmt.Fprintln(&text, l.Prefix+l.Text)
		}
	}
	_ = aligned.Flush()
	return text.String()
}

// writeTable aligns the first column to the left, and the others to the right.
func writeTable(text *bytes.Buffer, rows [][]string) {
	w := tabwriter.NewWriter(text, 0, 0, 2, ' ', tabwriter.AlignRight)
	// The writer aligns every column to the right, so the cells of the first are padded to one width beforehand.
	firstWidth := 0
	for _, row := range rows {
		firstWidth = max(firstWidth, len(usertext.Line(row[0])))
	}
	for _, row := range rows {
		cells := make([]string, len(row))
		for i, cell := range row {
			cells[i] = usertext.Line(cell)
		}
		fmt.Fprintf(w, "  %-*s\t%s\t\n", firstWidth, cells[0], strings.Join(cells[1:], "\t"))
	}
	_ = w.Flush()
}
