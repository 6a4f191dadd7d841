package dataset

import (
	"slices"
	"strings"

	"github.com/metrixml/metrix/internal/storage/disk"
	"github.com/metrixml/metrix/internal/usertext"
)

// otherCells are the cells of a table's row in its other columns: all but those of the path, the label, the split and the box.
type otherCells struct {
	names  []string // shared by the rows of a table
	values []string
}

// Columns returns the text of image i in the other columns of its table, by their names: all columns but those of the path, the label,
// the split and the bounding box. Only the splits of OpenImages have them. It is nil for an image that no table lists.
func (s *Split) Columns(i int) map[string]string {
	if s.cells == nil || s.cells[i] == nil {
		return nil
	}
	row := s.cells[i]
	columns := make(map[string]string, len(row.names))
	for k, name := range row.names {
		columns[name] = row.values[k]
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
