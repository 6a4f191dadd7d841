package dataset

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/metrixml/metrix/internal/storage/disk"
	"github.com/metrixml/metrix/internal/usertext"
)

// otherCells are the cells of a table's row in its other columns: all but those of the path, the label, the split and the box.
type otherCells struct {
	names  []string // shared by the rows of a table
	values []string
	more   [][]string // more has the values of further lines with the same image, such as the other sizes of a shoe.
}

// lines returns the values of each line.
func (c *otherCells) lines() [][]string { return append([][]string{c.values}, c.more...) }

// text returns the cell of a column. Where the lines differ, that is a JSON array with the value of each.
func (c *otherCells) text(column int) string {
	if !slices.ContainsFunc(c.more, func(line []string) bool { return line[column] != c.values[column] }) {
		return c.values[column]
	}
	var values []string
	for _, line := range c.lines() {
		values = append(values, line[column])
	}
	var text strings.Builder
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(values) // Texts can always be written.
	return strings.TrimSuffix(text.String(), "\n")
}

// sharedLines has the further lines of the rows of a table, so that each is added once.
type sharedLines map[sharedLine]bool

type sharedLine struct {
	row    *otherCells
	values string
}

// add adds the values of a line to a row, and reports whether they are new to it.
func (seen sharedLines) add(row, line *otherCells) bool {
	key := sharedLine{row, fmt.Sprintf("%q", line.values)}
	if seen[key] || slices.Equal(row.values, line.values) {
		return false
	}
	seen[key] = true
	row.more = append(row.more, line.values)
	return true
}

// Columns returns the text of image i in the other columns of its table, by their names: all columns but those of the path, the label,
// the split and the bounding box. Only the splits of OpenImages have them. It is nil for an image that no table lists.
// If several lines have the image and differ in a column, its text is a JSON array with the value of each line.
func (s *Split) Columns(i int) map[string]string {
	row := element(s.cells, i)
	if row == nil {
		return nil
	}
	columns := make(map[string]string, len(row.names))
	for k, name := range row.names {
		columns[name] = row.text(k)
	}
	return columns
}

// others returns the places and the names of the other columns. A column without a name, such as pandas' index, is left out, and a
// repeated name gets a suffix.
func (c *columns) others() (places []int, names []string) {
	if c.oneHot {
		return nil, nil
	}
	read := slices.Clone(c.box)
	for _, column := range []string{columnPath, columnLabel, columnSplit, columnQuery, columnGallery} {
		if c.has(column) {
			read = append(read, c.at[column])
		}
	}
	taken := map[string]bool{}
	for at, name := range c.header {
		name = disk.Text(usertext.Cell(strings.TrimPrefix(name, "\ufeff")))
		if name == "" || strings.HasPrefix(name, "__index_level_") || slices.Contains(read, at) {
			continue
		}
		for taken[name] && len(name) < maxTableCell {
			name += "_1"
		}
		taken[name] = true
		places = append(places, at)
		names = append(names, name)
	}
	return places, names
}

// pickCells copies the cells of a line at some places; nil if there are none.
func pickCells(fields []string, places []int, names []string) *otherCells {
	if len(places) == 0 {
		return nil
	}
	row := &otherCells{names: names, values: make([]string, len(places))}
	for k, at := range places {
		row.values[k] = strings.Clone(disk.Text(usertext.Cell(fields[at])))
	}
	return row
}
