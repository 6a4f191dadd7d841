package audit

import (
	"bytes"
	"encoding/csv"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/embeddings/vectors"
	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/internal/storage/disk"
)

// Table is the audited dataset as a CSV table, including its unlabelled rows and its other columns. A label that is wrong beyond
// doubt is removed, or replaced by the class that the image looks like. For every suspect, the column "was" has the old label.
// In this example, the second image has lost its label:
//
//	path,label,split,was,looks_like,score
//	/data/boots/1.jpg,boots,train,,,
//	/data/boots/2.jpg,,train,boots,sandals,0.412
type Table struct {
	CSV []byte

	// The report's page (page.go) needs these two fields beside the text.
	images  []int          // image of each line after the header, or notAudited
	changed map[int]string // new labels, by image
}

// notAudited stands for the image of a line that the audit has not seen.
const notAudited = -1

// The columns with which the table of a dataset begins.
const (
	pathColumn = iota
	labelColumn
	splitColumn
	// fixedColumns is the number of these columns.
	fixedColumns
)

// Table returns the table of the report. datasetCSV is the text of the entire dataset, from dataset.Set.Table. A line of it is dropped
// only if it has a label, and its image is in the audited splits but could not be read. With relabel, wrong labels are replaced instead
// of removed. index has the embeddings of the audited images, and an image's number is its row in index.
//
// A line belongs to a CSV table, and a row to index. The two may differ in their order, so they are matched by place.
func (r *Report) Table(index *vectors.Set, datasetCSV []byte, relabel bool, audited ...*dataset.Split) (*Table, error) {
	datasetLines, err := readLines(datasetCSV) // The first line is the header.
	if err != nil {
		return nil, err
	}
	indexRows, err := rowsByPlace(index, audited)
	if err != nil {
		return nil, err
	}
	suspects := map[int]Suspect{}
	// r.unlisted has the suspects that were cut from the report to shorten it. The table marks them too.
	for _, s := range slices.Concat(r.Suspects, r.unlisted) {
		suspects[s.Image] = s
	}
	t := &Table{images: []int{}, changed: newLabels(suspects, relabel)}
	keptColumns := otherColumns(datasetLines, fixedColumns)
	tableLines := [][]string{tableHeader(datasetLines[0], keptColumns)}
	boxColumn := slices.Index(datasetLines[0], vectors.BoxColumns()[0]) // the first of the adjacent columns of a bounding box, or -1
	for _, line := range datasetLines[1:] {
		image, label, split := notAudited, line[labelColumn], line[splitColumn]
		// candidates are the rows of the index with this line's file and box. There are several if the dataset repeats the image.
		candidates, wasAudited := indexRows[placeOfLine(line, boxColumn)]
		if wasAudited && label != "" {
			if candidates == nil { // The image could not be read.
				continue
			}
			image = bestMatchingRow(index, candidates, label, split)
			// An audited image is listed with the label and the split under which it was audited.
			label, split = index.Labels[image], index.Splits[image]
		}
		// These are the cells of the columns was, looks_like and score, which stay empty unless the image is a suspect.
		verdict := make([]string, 3)
		if s, found := suspects[image]; found {
			verdict = []string{label, s.Like, strconv.FormatFloat(s.Score, 'f', 3, 64)}
		}
		if newLabel, found := t.changed[image]; found {
			label = newLabel
		}
		cells := append([]string{line[pathColumn], label, split}, verdict...)
		for _, at := range keptColumns {
			cells = append(cells, line[at])
		}
		tableLines = append(tableLines, cells)
		t.images = append(t.images, image)
	}
	t.CSV, err = usertext.CSV(tableLines) // This escapes cells that a spreadsheet would take for formulas.
	return t, err
}

// newLabels returns the label that each Sure suspect gets, by image. Sure means that its label is wrong beyond doubt. With relabel,
// the new label is the class that the image looks like (Like), and otherwise "".
func newLabels(suspects map[int]Suspect, relabel bool) map[int]string {
	labels := map[int]string{}
	for image, s := range suspects {
		switch {
		case s.Sure && relabel:
			labels[image] = s.Like
		case s.Sure:
			labels[image] = ""
		}
	}
	return labels
}

// tableHeader returns the names of the audit's own columns, followed by some columns of the dataset's header. A name that is taken
// gets the suffix _1.
func tableHeader(datasetHeader []string, columns []int) []string {
	header := []string{"path", "label", "split", "was", "looks_like", "score"}
	for _, at := range columns {
		name := datasetHeader[at]
		for slices.Contains(header, name) {
			name += "_1"
		}
		header = append(header, name)
	}
	return header
}

// place identifies an image by its file, as readLines returns it, and its box.
type place struct {
	file string
	box  vectors.Box
}

// placeOf returns the place of an image, with the file's name spelt as in a parsed table. disk.Text percent-encodes the bytes that are
// not UTF-8, and a CSV reader turns CR LF into LF even within a cell.
func placeOf(file string, box vectors.Box) place {
	return place{strings.ReplaceAll(disk.Text(file), "\r\n", "\n"), box}
}

// placeOfLine returns the place of a table's line. boxColumn is negative if the table has no boxes.
func placeOfLine(line []string, boxColumn int) place {
	linePlace := place{file: line[pathColumn]}
	if boxColumn < 0 {
		return linePlace
	}
	for k := range len(linePlace.box) {
		linePlace.box[k], _ = strconv.Atoi(line[boxColumn+k]) // An image without a box has empty cells, which give zeros.
	}
	return linePlace
}

// rowsByPlace returns the rows of the index for each audited image. The list is nil for an image that could not be read.
func rowsByPlace(index *vectors.Set, audited []*dataset.Split) (map[place][]int, error) {
	rows := map[place][]int{}
	// Every audited image first gets a key without rows. The index has only those that could be read.
	for _, split := range audited {
		for i, im := range split.Images {
			file, err := filepath.Abs(split.File(i))
			if err != nil {
				return nil, err
			}
			rows[placeOf(file, vectors.BoxOf(im.Box))] = nil
		}
	}
	for i := range index.Len() {
		rowPlace := placeOf(index.File(i), vectors.BoxOf(index.Box(i)))
		rows[rowPlace] = append(rows[rowPlace], i)
	}
	return rows, nil
}

// bestMatchingRow chooses among the rows of one place. It prefers a row with the given label and split, then one with the label alone,
// and otherwise takes the first.
func bestMatchingRow(index *vectors.Set, rows []int, label, split string) int {
	match := func(i int) int {
		switch {
		case index.Labels[i] != label:
			return 0
		case index.Splits[i] != split:
			return 1
		}
		return 2
	}
	return slices.MaxFunc(rows, func(a, b int) int { return match(a) - match(b) })
}

// otherColumns returns the indices of a table's columns from the column first on, with the box columns before the others.
// The box and camera columns are included only if some line has a value in them.
func otherColumns(lines [][]string, first int) (columns []int) {
	var others []int
	for at := first; at < len(lines[0]); at++ {
		isBox := slices.Contains(vectors.BoxColumns(), lines[0][at])
		filled := slices.ContainsFunc(lines[1:], func(line []string) bool { return line[at] != "" })
		isOptional := isBox || lines[0][at] == "camera"
		if isOptional && !filled {
			continue
		}
		if isBox {
			columns = append(columns, at)
		} else {
			others = append(others, at)
		}
	}
	return append(columns, others...)
}

// readLines parses a table that usertext.CSV has written, and removes the apostrophes that escape formulas.
func readLines(table []byte) ([][]string, error) {
	lines, err := csv.NewReader(bytes.NewReader(table)).ReadAll()
	for _, line := range lines {
		for at, cell := range line {
			if strings.HasPrefix(cell, "'") {
				line[at] = usertext.Cell(cell)
			}
		}
	}
	return lines, err
}
