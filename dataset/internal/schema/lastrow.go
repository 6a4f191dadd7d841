package schema

import (
	"slices"
	"strings"

	"github.com/metrixml/metrix/dataset/internal/columns"
	"github.com/metrixml/metrix/dataset/internal/formats"
	"github.com/metrixml/metrix/dataset/internal/phrase"
	"github.com/metrixml/metrix/internal/message/usertext"
)

// A spreadsheet's last row often has totals. A line whose path has no image extension is therefore held back until another follows.

// holdOrAdd adds the line that was held back, and then this one, unless it may be a row of totals.
func (b *batch) holdOrAdd(e formats.Record) error {
	if err := b.addHeld(); err != nil {
		return err
	}
	if b.schema.Verbatim || e.Header.Stored || formats.HasImageExtension(b.pathOf(e)) {
		return b.addLine(e)
	}
	e.Cells = append(b.heldLine.Cells[:0], e.Cells...)
	b.heldLine = e
	return nil
}

func (b *batch) addHeld() error {
	e := b.heldLine
	if e.Header == nil {
		return nil
	}
	b.heldLine.Header = nil
	return b.addLine(e)
}

// finish skips the last line of a table if it names no image although an earlier line does, and otherwise adds it.
func (b *batch) finish() error {
	e := b.heldLine
	if e.Header == nil || len(b.items) == 0 || slices.ContainsFunc(e.Cells, formats.HasImageExtension) || b.namesImage(b.pathOf(e)) {
		return b.addHeld()
	}
	if !b.namesImage(b.items[0].Path) && !b.namesImage(b.items[len(b.items)-1].Path) { // All files may be gone.
		return b.addHeld()
	}
	text := strings.Join(strings.Fields(strings.Join(e.Cells, " ")), " ")
	b.OfLines.Add("the last row of %s, %q in line %d, names no image, and is skipped", b.Name, phrase.Clip(text), e.Number)
	return b.checkEncoding(e)
}

// pathOf returns the path in a line, which may be too short to have one.
func (b *batch) pathOf(e formats.Record) string {
	at := b.bindings[e.Header].At[columns.Path]
	if at >= len(e.Cells) {
		return ""
	}
	if e.Header.Shapes[e.Header.Keys[at]] != columns.Scalar {
		return formats.Elements(e.Cells[at])
	}
	return usertext.Cell(e.Cells[at])
}

func (b *batch) namesImage(path string) bool {
	return formats.HasImageExtension(path) || b.request.Tree.Finds(b.file, path)
}
