package dataset

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"github.com/metrixml/metrix/internal/progress"
	"github.com/metrixml/metrix/internal/storage/archive"
)

// parseFile reads a table in the format that its name says.
func (r opener) parseFile(file string, numbers *tableNumbers) ([]item, columns, error) {
	if archive.IsParquet(file) {
		return r.parseParquet(file, numbers)
	}
	f, size, err := r.tree.Open(file)
	if err != nil {
		return nil, columns{}, fmt.Errorf("dataset: open table: %w", err)
	}
	defer f.Close()
	parse := r.parseTable
	if strings.EqualFold(filepath.Ext(file), ".jsonl") {
		parse = r.parseJSONLines
	}
	return parse(progress.Reading(f, filepath.Base(file), size), file, numbers)
}

// namedColumns is findColumns that does not take the only other column for the label: in Hugging Face's formats, that is often a caption.
func (r Reading) namedColumns(header []string) columns {
	c := r.findColumns(header)
	if c.guessed {
		delete(c.at, columnLabel)
	}
	return c
}

// parseJSONLines reads a table with an object on each line. Its columns are the keys of all objects.
func (r Reading) parseJSONLines(text io.Reader, name string, numbers *tableNumbers) ([]item, columns, error) {
	const mostKeys = 1000
	cells, rows := map[string][]string{}, 0
	lines := bufio.NewScanner(transform.NewReader(text, unicode.BOMOverride(transform.Nop)))
	for lines.Buffer(nil, maxTableLine); lines.Scan(); rows++ {
		if len(cells) == 0 && rows < maxPreamble && isJSONPreamble(lines.Text()) {
			continue
		}
		object, err := parseObject(lines.Bytes())
		if err != nil && len(bytes.TrimSpace(lines.Bytes())) > 0 {
			return nil, columns{}, fmt.Errorf("%s:%d: %w; write one on each line", name, rows+1, err)
		}
		for key, cell := range object {
			if cells[key] = append(append(cells[key], make([]string, rows-len(cells[key]))...), cell); len(cells) > mostKeys {
				return nil, columns{}, fmt.Errorf("%s:%d: the table has more than the limit of %d keys; use the same on each line", name, rows+1, mostKeys)
			}
		}
	}
	if err := lines.Err(); err != nil {
		return nil, columns{}, fmt.Errorf("%s:%d: %w; the limit of a line is %d KiB", name, rows+1, err, maxTableLine>>10)
	}
	return r.namedColumns(slices.Sorted(maps.Keys(cells))).parseColumns(cells, rows, name, numbers)
}

// isJSONPreamble reports whether a line above the first object of a JSON Lines file is a title or a comment.
func isJSONPreamble(line string) bool {
	line = strings.TrimSpace(line)
	isJSON := strings.HasPrefix(line, "[") || strings.Contains(line, "{") || strings.Contains(line, `":`)
	return strings.HasPrefix(line, "#") || strings.HasPrefix(line, "//") || !isJSON && !isImageRow(line, ",")
}

// parseColumns is parseLines of cells by their columns, which may end early.
func (c columns) parseColumns(cells map[string][]string, rows int, name string, numbers *tableNumbers) ([]item, columns, error) {
	fields, row := make([]string, len(c.header)), 0
	items, err := c.parseLines(func() ([]string, int, error) {
		if row++; row > rows {
			return nil, 0, io.EOF
		}
		for i, key := range c.header {
			if fields[i] = ""; row <= len(cells[key]) {
				fields[i] = cells[key][row-1]
			}
		}
		return fields, row, nil
	}, name, numbers)
	return items, c, err
}
