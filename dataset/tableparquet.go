package dataset

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/metrixml/metrix/internal/storage/archive"
	"github.com/metrixml/metrix/internal/storage/disk"
)

// storesImages reports whether a Parquet file has images, and not only their paths. A column that merely seems to have the images
// may hold previews, so it counts only if the files that the table lists are not there.
func (t fileTree) storesImages(file string) bool {
	table, err := t.Table(file)
	if err != nil || table.Image == "" {
		return false
	}
	c := Reading{}.findColumns(table.Columns)
	if !table.Inferred || !c.has(columnPath) {
		return true
	}
	paths, err := table.Column(table.Columns[c.at[columnPath]])
	if err != nil {
		return true // Whoever reads the rows meets the error, too.
	}
	dir := filepath.Dir(file)
	first := []item{{path: paths[0]}}
	t.completePaths(first, dir, strings.TrimSuffix(filepath.Base(file), filepath.Ext(file)))
	return !t.isFile(t.locate(dir, first[0].path))
}

// parseParquet reads the columns that count. Images that the file stores get paths that lead into it.
func (r opener) parseParquet(file string, numbers *tableNumbers) ([]item, columns, error) {
	table, err := r.tree.Table(file)
	if err != nil {
		return nil, columns{}, fmt.Errorf("dataset: %w", err)
	}
	stored := r.tree.storesImages(file)
	header := slices.Clone(table.Columns)
	if stored {
		header = slices.Insert(header, 0, columnPath)
	}
	cells := map[string][]string{}
	for _, key := range slices.Sorted(maps.Keys(r.partitions)) {
		if !slices.Contains(header, key) {
			header = append(header, key)
			cells[key] = slices.Repeat([]string{r.partitions[key]}, table.Rows)
		}
	}
	c := r.namedColumns(header)
	if !c.has(columnLabel) && r.Label == "" && len(table.Classes) == 1 {
		r.Label = slices.Collect(maps.Keys(table.Classes))[0]
		c = r.namedColumns(header)
	}
	if stored && IsBenchmark(r.Layout) { // whose published results are without their boxes
		c.box = nil
	}
	if stored {
		cells[columnPath], err = imagePaths(table, file)
	}
	for _, at := range slices.AppendSeq(slices.Clone(c.box), maps.Values(c.at)) {
		if err == nil && cells[header[at]] == nil {
			cells[header[at]], err = table.Column(header[at])
		}
	}
	if numbers.keepsCells && err == nil {
		c.readOthers(cells, table)
	}
	if stored && err == nil {
		c.images = describeImageColumn(table)
		c.withoutImage, err = blankNullRows(table, cells)
	}
	if err != nil {
		return nil, c, fmt.Errorf("dataset: %s: %w", file, err)
	}
	return c.parseColumns(cells, table.Rows, file, numbers)
}

// readOthers adds the other columns to cells. Further images, and columns that cannot be read as text, lose their names and so are left out.
func (c *columns) readOthers(cells map[string][]string, table *archive.Table) {
	places, _ := c.others()
	for _, at := range places {
		name := c.header[at]
		if cells[name] != nil {
			continue
		}
		if slices.Contains(table.OtherImages, name) {
			c.header[at] = ""
			continue
		}
		column, err := table.Column(name)
		if err != nil {
			c.header[at] = ""
			continue
		}
		cells[name] = column
	}
}

// describeImageColumn says which column has the images, unless there is no doubt.
func describeImageColumn(table *archive.Table) string {
	switch n := len(table.OtherImages); {
	case n > 0:
		return fmt.Sprintf("%s is the image and not %s (to change that, write the files without %[1]s)", clip(table.Image), firstOf(table.OtherImages))
	case table.Inferred:
		return clip(table.Image) + " is the image"
	}
	return ""
}

// blankNullRows empties the cells of the rows without an image, which are then skipped like blank lines, and counts these rows.
func blankNullRows(table *archive.Table, cells map[string][]string) (int, error) {
	rows, err := table.NullImages()
	for _, column := range cells {
		for _, row := range rows {
			column[row] = ""
		}
	}
	return len(rows), err
}

// imagePaths returns the paths that lead to the images of a file, from its folder.
func imagePaths(table *archive.Table, file string) ([]string, error) {
	names, err := imageNames(table)
	for row, name := range names {
		names[row] = fmt.Sprintf("%s/%d/%s", filepath.Base(file), row, name)
	}
	return names, err
}

// imageNames returns the names of the files that a table's images came from, or "image" where it has none.
func imageNames(table *archive.Table) ([]string, error) {
	names, err := table.Column(table.Image)
	if c := (Reading{}).findColumns(table.Columns); err == nil && names[0] == "" && c.has(columnPath) {
		names, err = table.Column(table.Columns[c.at[columnPath]])
	}
	for i, name := range names {
		if names[i] = disk.Text(name[strings.LastIndexAny(name, `/\`)+1:]); strings.Trim(names[i], ". ") == "" {
			names[i] = "image"
		}
	}
	return names, err
}
