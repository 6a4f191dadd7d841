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

// Table returns the table of the report. whole is the CSV text of the entire dataset, from dataset.Set.Table. A line of it is dropped
// only if its image is in the audited splits and could not be read. With relabel, wrong labels are replaced instead of removed.
// index has the embeddings of the audited images, and an image's number is its row in index.
func (r *Report) Table(index *vectors.Set, whole []byte, relabel bool, audited ...*dataset.Split) (*Table, error) {
	source, err := readLines(whole)
	if err != nil {
		return nil, err
	}
	rows, err := rowsByPlace(index, audited)
	if err != nil {
		return nil, err
	}
	suspects := map[int]Suspect{}
	// r.unlisted has the suspects that were cut from the report to shorten it. The table marks them too.
	for _, s := range slices.Concat(r.Suspects, r.unlisted) {
		suspects[s.Image] = s
	}
	t := &Table{images: []int{}, changed: newLabels(suspects, relabel)}
	columns := otherColumns(source, fixedColumns)
	lines := [][]string{tableHeader(source[0], columns)}
	boxColumn := slices.Index(source[0], vectors.BoxColumns()[0]) // the first of the columns of a box
	for _, line := range source[1:] {
		image, label, split := notAudited, line[labelColumn], line[splitColumn]
		// candidates are the rows of the index with this line's file and box. There are several if the dataset repeats the image.
		candidates, wasAudited := rows[placeOfLine(line, boxColumn)]
		if wasAudited && label != "" {
			if candidates == nil { // The image could not be read.
				continue
			}
			image = mostAlike(index, candidates, label, split)
			label, split = index.Labels[image], index.Splits[image]
		}
		// These are the cells of the columns was, looks_like and score.
		verdict := make([]string, 3)
		if s, found := suspects[image]; found {
			verdict = []string{label, s.Like, strconv.FormatFloat(s.Score, 'f', 3, 64)}
		}
		if newLabel, found := t.changed[image]; found {
			label = newLabel
		}
		out := append([]string{line[pathColumn], label, split}, verdict...)
		for _, at := range columns {
			out = append(out, line[at])
		}
		lines = append(lines, out)
		t.images = append(t.images, image)
	}
	t.CSV, err = usertext.CSV(lines)
	return t, err
}

// newLabels returns the label that each sure suspect gets, by image: the class that it looks like with relabel, and otherwise "".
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

// placeOf returns the place of an image. A CSV reader turns CR LF into LF even within a cell, so the same is done to the file's name.
func placeOf(file string, box vectors.Box) place {
	return place{strings.ReplaceAll(disk.Text(file), "\r\n", "\n"), box}
}

// placeOfLine returns the place of a table's line. boxColumn is negative if the table has no boxes.
func placeOfLine(line []string, boxColumn int) place {
	at := place{file: line[pathColumn]}
	if boxColumn < 0 {
		return at
	}
	for k := range len(at.box) {
		at.box[k], _ = strconv.Atoi(line[boxColumn+k]) // The cells are empty for a whole file.
	}
	return at
}

// rowsByPlace returns the rows of the index for each audited image. The list is nil for an image that could not be read.
func rowsByPlace(index *vectors.Set, audited []*dataset.Split) (map[place][]int, error) {
	rows := map[place][]int{}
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
		at := placeOf(index.File(i), vectors.BoxOf(index.Box(i)))
		rows[at] = append(rows[at], i)
	}
	return rows, nil
}

// mostAlike returns the row, among those of one file, that has the given label and, if possible, also the given split.
func mostAlike(index *vectors.Set, rows []int, label, split string) int {
	likeness := func(i int) int {
		switch {
		case index.Labels[i] != label:
			return 0
		case index.Splits[i] != split:
			return 1
		}
		return 2
	}
	return slices.MaxFunc(rows, func(a, b int) int { return likeness(a) - likeness(b) })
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
