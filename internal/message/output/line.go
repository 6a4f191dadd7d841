// Package output shows what commands report. A command builds its Report once, as a list of lines, and a Renderer shows it.
//
// There are two renderers. That of pipes writes each line's prefix and text in the given order; scripts read these words, so they must
// stay. It also serves --verbose. That of terminals fits a report on one screen: it leaves out the details, puts labels in the margin,
// wraps the texts, and sorts the lines by section, so that the result comes last.
//
// An event, which package event defines, is shown as the line that FromEvent returns.
package output

import (
	"fmt"

	"github.com/metrixml/metrix/internal/message/console"
	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/message/usertext"
)

// Audience says which renderers show a line.
type Audience int

// The audiences.
const (
	Everyone Audience = iota // Both pipes and terminals show the line.
	Detail                   // A terminal shows the line only with --verbose.
	Summary                  // Only a terminal shows the line, in place of the details that it sums up.
)

// Section is the place of a line on a terminal.
type Section int

// The sections, from top to bottom.
const (
	Facts Section = iota // Facts is the section of a line that names no other.
	Warnings
	Files
	Scores
	Result // Result has the conclusion.
)

// Line is a text or a table of a report. The zero value is an empty line.
type Line struct {
	Text  string
	Table *Table // Table takes the place of Text.

	Audience Audience

	// Prefix precedes the text in a pipe. If it ends with a tab, the line is aligned with its neighbours of that kind.
	Prefix string

	// These fields concern terminals only.
	Label    string // Label stands in the margin, to the left of the text.
	Short    string // Short is shown in place of Text, unless it is empty.
	Section  Section
	Style    console.Style // Style is the look of the label; the default is console.Plain.
	Verbatim bool          // Verbatim keeps the text from being wrapped, so that a command can be copied.

	loose   bool   // loose lets a terminal break the text at its line ends, and drop its indentation.
	onceKey string // A terminal shows only the first line with this key, unless it is empty.
}

// Table has rows of cells, the header first. A pipe aligns all columns but the first to the right.
type Table struct {
	Rows [][]string

	// These fields concern terminals only.
	Short      [][]string // Short is shown in place of Rows, unless it is nil.
	Transposed bool       // Transposed gives each column a line, since a table of scores is too wide otherwise.
	Wrapped    bool       // Wrapped continues a wide cell on further lines; otherwise it loses its beginning.
	Minor      []string   // Minor names the columns that a wrapped table leaves out if it must, the least important first.
}

// Field returns a named value, such as the path of a file. A pipe has its text in the 13th column.
func Field(label, text string) Line {
	return Line{Label: label, Prefix: event.Field(label, text).Prefix, Text: text}
}

// Aligned returns a named value whose text a pipe aligns with those of the lines around it.
func Aligned(label, format string, args ...any) Line {
	return Line{Label: label, Prefix: label + "\t", Text: fmt.Sprintf(format, args...)}
}

// Warning returns the line of a clause that needs attention. A pipe shows the clause after prefix. A terminal makes a sentence of it,
// and shows it once.
func Warning(prefix, clause string) Line {
	sentence := usertext.Sentence(clause)
	return Line{Label: "warning", Style: console.Warning, Section: Warnings, Prefix: prefix, Text: clause, Short: sentence, onceKey: sentence}
}

// Conclusion returns the last line of a report. Control characters in the text are escaped, so that it stays one line.
func Conclusion(text string) Line { return Field("result", usertext.Line(text)).In(Result) }

// Gap returns the empty line with which a terminal begins a section.
func Gap(s Section) Line { return Line{Audience: Summary, Section: s} }

// FromEvent returns the line of an event. A terminal shows warnings, events with a Topic, which becomes the label, and events that
// are marked Always. Any other event is a detail.
//
// Unless an event is marked Always, a terminal shows its text only once. The final report may repeat that text, and so may the twin
// (the same run without mixup) and the refit (the run on all images).
func FromEvent(e event.Event) Line {
	l := Line{Label: e.Topic, Prefix: e.Prefix, Text: e.Text}
	switch {
	case e.Kind == event.Warning:
		// A terminal also gets the event's remedy, which e.Sentence appends to the text.
		l = Warning(e.Prefix, e.Text).Abridged(usertext.Capital(e.Sentence()))
	case e.Topic == event.NoteTopic:
		l.Short = usertext.Capital(e.Text)
	case e.Topic == "" && !e.Always:
		l.Audience = Detail
	}
	l.loose = e.Always
	if !e.Always {
		l.onceKey = usertext.Sentence(e.Text) // This is the key that Warning makes, so a report's warning counts as a repetition.
	}
	return l
}

// For returns the line with another audience.
func (l Line) For(a Audience) Line {
	l.Audience = a
	return l
}

// DetailIf returns the line as a detail if a condition holds.
func (l Line) DetailIf(condition bool) Line {
	if condition {
		l.Audience = Detail
	}
	return l
}

// In returns the line with another section.
func (l Line) In(s Section) Line {
	l.Section = s
	return l
}

// Labelled returns the line with another label for terminals.
func (l Line) Labelled(label string) Line {
	l.Label = label
	return l
}

// Abridged returns the line with a shorter text for terminals.
func (l Line) Abridged(short string) Line {
	l.Short = short
	return l
}

// EachTime returns the line as one that a terminal shows even if it has shown the same text before.
func (l Line) EachTime() Line {
	l.onceKey = ""
	return l
}

// Report is the lines of a command, in the order of a pipe.
type Report []Line

// Add appends lines.
func (r *Report) Add(lines ...Line) { *r = append(*r, lines...) }

// Detailf appends a text that a terminal leaves out.
func (r *Report) Detailf(format string, args ...any) {
	r.Add(Line{Text: fmt.Sprintf(format, args...), Audience: Detail})
}

// DetailTable appends a table that a terminal leaves out.
func (r *Report) DetailTable(rows [][]string) {
	r.Add(Line{Table: &Table{Rows: rows}, Audience: Detail})
}

// Only returns the lines that the audience a sees, Detail or Summary, and restricts each of them to a. With Everyone, it returns the
// report unchanged.
func (r Report) Only(a Audience) Report {
	if a == Everyone {
		return r
	}
	var lines Report
	for _, l := range r {
		if l.Audience == Everyone || l.Audience == a {
			lines.Add(l.For(a))
		}
	}
	return lines
}
