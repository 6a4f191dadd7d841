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

// Table is the dataset as a table, with its rows that have no label, and its other columns. Where a label is wrong beyond doubt, there is
// none, or that of the class which the image looks like. For all suspects, the column was has the old label.
type Table struct {
	CSV []byte

	images  []int          // They are the images of the lines after the header, or -1 for a line that was not audited.
	changed map[int]string // It has the new labels of images.
}

// The columns with which the table of a dataset begins.
const (
	pathColumn = iota
	labelColumn
	splitColumn
	ownColumns
)

// Table returns the table of the report. whole is the result of dataset.Set.Table. Of its lines, only those go whose images are in the
// audited splits and could not be read.
func (r *Report) Table(index *vectors.Set, whole []byte, relabel bool, audited ...*dataset.Split) (*Table, error) {
	source, err := readLines(whole)
	if err != nil {
		return nil, err
	}
	rows, err := rowsByPlace(index, audited)
	if err != nil {
		return nil, err
	}
	t := &Table{images: []int{}, changed: map[int]string{}}
	suspects := map[int]Suspect{}
	for _, s := range slices.Concat(r.Suspects, r.unlisted) {
		suspects[s.Image] = s
		switch {
		case s.Sure && relabel:
			t.changed[s.Image] = s.Like
		case s.Sure:
			t.changed[s.Image] = ""
		}
	}
	header := []string{"path", "label", "split", "was", "looks_like", "score"}
	places := otherPlaces(source, ownColumns)
	for _, at := range places {
		name := source[0][at]
		for slices.Contains(header, name) {
			name += "_1"
		}
		header = append(header, name)
	}
	lines, boxColumn := [][]string{header}, slices.Index(source[0], vectors.BoxColumns()[0])
	for _, line := range source[1:] {
		image, label, split := -1, line[labelColumn], line[splitColumn]
		if candidates, wasAudited := rows[placeOfLine(line, boxColumn)]; wasAudited && label != "" {
			if candidates == nil {
				continue
			}
			image = mostAlike(index, candidates, label, split)
			label, split = index.Labels[image], index.Splits[image]
		}
		verdict := make([]string, 3)
		if s, found := suspects[image]; found {
			verdict = []string{label, s.Like, strconv.FormatFloat(s.Score, 'f', 3, 64)}
		}
		if other, found := t.changed[image]; found {
			label = other
		}
		out := append([]string{line[pathColumn], label, split}, verdict...)
		for _, at := range places {
			out = append(out, line[at])
		}
		lines = append(lines, out)
		t.images = append(t.images, image)
	}
	t.CSV, err = usertext.CSV(lines)
	return t, err
}

// place identifies an image by its file, as readLines returns it, and its box.
type place struct {
	file string
	box  vectors.Box
}

func placeOf(file string, box vectors.Box) place {
	return place{strings.ReplaceAll(disk.Text(file), "\r\n", "\n"), box}
}

// placeOfLine returns the place of a table's line. boxColumn is negative if the table has no boxes.
func placeOfLine(line []string, boxColumn int) place {
	at := place{file: line[pathColumn]}
	for k := 0; boxColumn >= 0 && k < len(at.box); k++ {
		at.box[k], _ = strconv.Atoi(line[boxColumn+k]) // The cells are empty for a whole file.
	}
	return at
}

// rowsByPlace returns the rows of the index for each audited image. They are nil if it could not be read.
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

// mostAlike returns that of the rows of one file which has a label, and if possible a split.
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

// otherPlaces returns the columns of a table from the first on, with the box before the others. Box and camera count only if a line has one.
func otherPlaces(lines [][]string, first int) (places []int) {
	var others []int
	for at := first; at < len(lines[0]); at++ {
		isBox := slices.Contains(vectors.BoxColumns(), lines[0][at])
		filled := slices.ContainsFunc(lines[1:], func(line []string) bool { return line[at] != "" })
		switch {
		case !filled && (isBox || lines[0][at] == "camera"):
		case isBox:
			places = append(places, at)
		default:
			others = append(others, at)
		}
	}
	return append(places, others...)
}

// readLines reads what usertext.CSV has written, without the marks before formulas.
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
