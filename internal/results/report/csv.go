package report

import (
	"cmp"
	"strings"

	"github.com/metrixml/metrix/internal/message/usertext"
)

// csv writes the table with one plain number in a cell, and an empty cell for a missing one. A deviation has a column of its own.
func (t *Table) csv() ([]byte, error) {
	rows := make([][]string, 1+len(t.Rows))
	var names []int
	for _, c := range t.columns(inCSV) {
		if c.isText {
			names = append(names, len(rows[0]))
		}
		title := cmp.Or(c.csvTitle, c.title)
		rows[0] = append(rows[0], title)
		if c.isMean {
			rows[0] = append(rows[0], title+" std")
		}
		for i := range t.Rows {
			cell := c.cellOfRow(&t.Rows[i])
			text := strings.TrimPrefix(cell.value, "+")
			if c.isText {
				text = usertext.Line(cell.value)
			}
			rows[1+i] = append(rows[1+i], text)
			if c.isMean {
				rows[1+i] = append(rows[1+i], cell.deviation)
			}
		}
	}
	return usertext.CSV(rows, names...)
}
