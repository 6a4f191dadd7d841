package formats

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/metrixml/metrix/dataset/internal/rows"
)

// readJSONLines reads a table with an object on each line. Its columns are the keys of all objects.
func readJSONLines(r *Request, text io.Reader, name string) error {
	cells, read := map[string][]string{}, 0
	lines := bufio.NewScanner(text)
	for lines.Buffer(nil, rows.MaxTableLine); lines.Scan(); read++ {
		if len(cells) == 0 && read < maxPreamble && isJSONPreamble(lines.Text()) {
			continue
		}
		object, err := parseObject(lines.Bytes(), r.Rules)
		if err != nil && len(bytes.TrimSpace(lines.Bytes())) > 0 {
			return fmt.Errorf("%s:%d: %w; write one on each line", name, read+1, err)
		}
		for key, cell := range object {
			if cells[key] = append(append(cells[key], make([]string, read-len(cells[key]))...), cell); len(cells) > MostKeys {
				return fmt.Errorf("%s:%d: the table has more than the limit of %d keys; use the same on each line", name, read+1, MostKeys)
			}
		}
	}
	if err := lines.Err(); err != nil {
		return fmt.Errorf("%s:%d: %w; the limit of a line is %d KiB", name, read+1, err, rows.MaxTableLine>>10)
	}
	h := &Header{Keys: slices.Sorted(maps.Keys(cells))}
	if _, err := r.Begin(h); err != nil {
		return err
	}
	var byColumn [][]string
	for _, key := range h.Keys {
		byColumn = append(byColumn, cells[key])
	}
	return r.yieldColumns(h, byColumn, read)
}

// isJSONPreamble reports whether a line above the first object of a JSON Lines file is a title or a comment.
func isJSONPreamble(line string) bool {
	line = strings.TrimSpace(line)
	isJSON := strings.HasPrefix(line, "[") || strings.Contains(line, "{") || strings.Contains(line, `":`)
	return strings.HasPrefix(line, "#") || strings.HasPrefix(line, "//") || !isJSON && !isImageRow(line, ",")
}
