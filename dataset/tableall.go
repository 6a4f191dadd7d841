package dataset

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/metrixml/metrix/dataset/internal/columns"
	"github.com/metrixml/metrix/dataset/internal/layouts"
	"github.com/metrixml/metrix/dataset/internal/phrase"
	"github.com/metrixml/metrix/dataset/internal/rows"
	"github.com/metrixml/metrix/internal/message/errprefix"
	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/disk"
)

// Table returns a CSV table (LayoutTable) of all images at a path on this machine, in any layout, for the user to edit. The rows have their
// labels and splits where these are understood. Any other image has the name of its folder as its label, no split, and yes in the column
// left_out. The notes count the images, and name what could not be listed. No image is decoded.
func (r Reading) Table(ctx context.Context, path string) (table []byte, notes []string, err error) {
	all, err := r.listAll(ctx, path)
	if err != nil {
		return nil, nil, err
	}
	// All rows form one nameless split, in their order, so images[k] is all.Rows[k].
	split := newSplit("", all.Rows)
	images := everyImage(split)
	header := newTableHeader(images)
	// all.LeftOut says for each row whether a run would leave it out. The column for that is added only if some row needs it.
	needsColumn := slices.Contains(all.LeftOut, true)
	leftOutColumn := slices.IndexFunc(header.names, isLeftOutColumn) // A table that this method has written has the column already.
	if needsColumn && leftOutColumn < 0 {
		header.addStandard(columns.LeftOut)
		leftOutColumn = header.standard[columns.LeftOut]
	}
	lines, leftOutRows := [][]string{header.names}, 0
	// remedy is what the user must give a row so that it is used. It includes a split if the other rows have one.
	remedy := "a label"
	for k, row := range images {
		rowLines := header.linesOfRow(row, disk.Text(row.image().Path), all.Rows[k].Part)
		if all.LeftOut[k] {
			leftOutRows++
			for _, line := range rowLines {
				line[leftOutColumn] = "yes"
			}
		} else if all.Rows[k].Part != "" {
			remedy = "a label and a split"
		}
		lines = append(lines, rowLines...)
	}
	rows.NoteChangeable(all.Rows, &all.Notes)
	all.Notes.Add("%s", SimilarLabels(split.Classes))
	notes = append(all.Notes.Texts(), "the table has "+phrase.Count(len(images), "image", "images"))
	if needsColumn {
		notes = append(notes, fmt.Sprintf("a run on %s leaves out %d of them, which have yes in the column %s; to use one, clear that cell, and give it %s",
			path, leftOutRows, columns.LeftOut, remedy))
	}
	table, err = usertext.CSV(lines)
	return table, notes, err
}

// listAll lists every image at path, with the rows that a run would leave out. It refuses a bucket and a pack.
func (r Reading) listAll(ctx context.Context, path string) (all *layouts.AllRows, err error) {
	reader := r.diskReader(keepCells)
	endScan := reader.BeginScan(ctx)
	defer func() { err = errors.Join(err, endScan(), reader.Close()) }()
	if bucket.Is(path) {
		return nil, errprefix.Dataset.Errorf("a table cannot name the images in %s; copy them to a disk first", path)
	}
	// A table file is listed as it is. Any other path must first pass the checks of a folder.
	if !reader.IsTable(path) {
		if isPack(reader.FS, path) {
			return nil, errPackHasNoFiles(path)
		}
		if err := r.check(path, reader); err != nil {
			return nil, err
		}
	}
	all, err = reader.ListAll(path)
	if err == nil && len(all.Rows) == 0 {
		return nil, errprefix.Dataset.Errorf("%s holds no image in a supported format; give the folder of the images", path)
	}
	return all, err
}
