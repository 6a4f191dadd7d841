package rows

import (
	"slices"

	"github.com/metrixml/metrix/internal/message/usertext"
)

// Cells are the cells of a table's row in its other columns: all but those of the path, the label, the split and the box.
type Cells struct {
	Names  []string // names of the columns, shared by the rows of a table
	Values []string
	More   [][]string // More has the values of further lines with the same image, such as the other sizes of a shoe.
}

// Lines returns the values of each line.
func (c *Cells) Lines() [][]string { return append([][]string{c.Values}, c.More...) }

// Text returns the cell of a column. Where the lines differ, that is a JSON array with the value of each.
func (c *Cells) Text(column int) string {
	if !slices.ContainsFunc(c.More, func(line []string) bool { return line[column] != c.Values[column] }) {
		return c.Values[column]
	}
	var values []string
	for _, line := range c.Lines() {
		values = append(values, line[column])
	}
	return usertext.JSON(values)
}
