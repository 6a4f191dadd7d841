package audit

import (
	"bytes"
	"encoding/csv"
	"slices"
	"strings"

	"github.com/metrixml/metrix/internal/embeddings/vectors"
	"github.com/metrixml/metrix/internal/usertext"
)

// verdictColumns is the number of columns with which Report.Table begins: path, label, split, was, looks_like and score.
const verdictColumns = 6

// WithColumns returns the table of Report.Table with what an index lacks of the dataset: its rows without a label, and its other columns.
// dataset is the result of dataset.Set.Table.
func WithColumns(audited, dataset []byte) ([]byte, error) {
	verdicts, err := readLines(audited)
	if err != nil {
		return nil, err
	}
	source, err := readLines(dataset)
	if err != nil {
		return nil, err
	}
	verdictOf := map[string][]string{}
	for _, line := range verdicts[1:] {
		verdictOf[imageOf(verdicts[0], line)] = line[:verdictColumns]
	}
	const ownColumns = 3 // path, label and split
	lines := [][]string{slices.Clone(verdicts[0][:verdictColumns])}
	places := otherPlaces(source, ownColumns)
	for _, at := range places {
		name := source[0][at]
		for slices.Contains(lines[0], name) {
			name += "_1"
		}
		lines[0] = append(lines[0], name)
	}
	for _, line := range source[1:] {
		verdict := verdictOf[imageOf(source[0], line)]
		if verdict == nil && line[1] != "" { // The image could not be read.
			continue
		}
		out := make([]string, verdictColumns, len(lines[0]))
		copy(out, line[:ownColumns])
		copy(out, verdict)
		for _, at := range places {
			out = append(out, line[at])
		}
		lines = append(lines, out)
	}
	return usertext.CSV(lines)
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

// imageOf identifies the image of a line by its path and its box.
func imageOf(header, line []string) string {
	cells := []string{line[0]}
	for _, name := range vectors.BoxColumns() {
		at := slices.Index(header, name)
		if at >= 0 && line[at] != "" {
			cells = append(cells, line[at])
		}
	}
	return strings.Join(cells, "\x00")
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
