package corpus

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset"
)

// entry is a dataset of the corpus.
type entry struct {
	name, source, path string
	files              []string
	reading            dataset.Reading
	rows               string
}

func parse(t *testing.T, file string) (all []*entry) {
	text, err := os.ReadFile(file)
	require.NoError(t, err)
	for block := range strings.SplitSeq(strings.TrimSpace(string(text)), "\n\n") {
		source, rows, _ := strings.Cut(block, "\n--\n")
		e := &entry{source: source, rows: rows}
		for line := range strings.SplitSeq(e.source, "\n") {
			switch word, rest, _ := strings.Cut(line, " "); word {
			case "#":
			case "==":
				e.name = rest
			case "open":
				rest, e.reading.Label, _ = strings.Cut(rest, " label=")
				e.path, e.reading.Layout, _ = strings.Cut(rest, " layout=")
			default:
				e.files = append(e.files, line)
			}
		}
		all = append(all, e)
	}
	return all
}

// runRows lists the rows of a run in their order, with a line for each split.
func runRows(r dataset.Reading, dir, path string) string {
	set, err := r.Open(path)
	if err != nil {
		return "refused  " + strings.ReplaceAll(strings.TrimPrefix(err.Error(), "dataset: "), dir, ".")
	}
	defer set.Close()
	if why := set.CheckDraw(); why != nil {
		return "no draw  " + strings.ReplaceAll(strings.TrimPrefix(why.Error(), "dataset: "), dir, ".")
	}
	text, last := fmt.Sprintf("digest   %.8s", set.Digest()), ""
	with := set.WithUnlabelled()
	for _, s := range []*dataset.Split{with.Train, with.Test} {
		for i, im := range s.Images {
			part := with.Part(s, i)
			if set.Halved {
				part = "drawn"
			}
			if part != last {
				text += fmt.Sprintf("\n%-8s", part)
			}
			last = part
			label := "-"
			if im.Class >= 0 {
				label = s.Classes[im.Class]
			}
			text += fmt.Sprintf(" %s:%s", label, im.Path)
			if im.Group+im.Camera+im.Super > 0 {
				text += fmt.Sprintf("(group %d, camera %d, super %d)", im.Group, im.Camera, im.Super)
			}
			if !im.Box.Empty() {
				text += im.Box.String()
			}
			if _, err := s.Decode(i); err != nil {
				text += "(missing)"
			}
		}
	}
	return text
}

// indexRows lists the sorted labels of all images, and the names of their other columns.
func indexRows(r dataset.Reading, path string) string {
	set, err := r.OpenImages(path)
	if err != nil {
		return "index    refused"
	}
	defer set.Close()
	var labels []string
	columns := map[string]string{}
	for _, s := range []*dataset.Split{set.Train, set.Test, cmp.Or(set.Rest, &dataset.Split{})} {
		for i, im := range s.Images {
			labels = append(labels, cmp.Or(s.Classes[im.Class], "-"))
			maps.Copy(columns, s.Columns(i))
		}
	}
	slices.Sort(labels)
	text := "index    " + strings.Join(labels, " ")
	if len(columns) > 0 {
		text += "\ncolumns  " + strings.Join(slices.Sorted(maps.Keys(columns)), " ")
	}
	return text
}

func corpusFiles(t *testing.T) []string {
	files, _ := filepath.Glob("testdata/*.txt")
	require.NotEmpty(t, files)
	return files
}

func TestTheRecordedRowsAreRead(t *testing.T) {
	records := os.Getenv("METRIX_TEST_RECORD") != ""
	for _, file := range corpusFiles(t) {
		var texts []string
		for _, e := range parse(t, file) {
			dir := write(t, e.files...)
			path := filepath.Join(dir, e.path)
			rows := runRows(e.reading, dir, path) + "\n" + indexRows(e.reading, path)
			if !records {
				assert.Equal(t, e.rows, rows, e.name)
			}
			texts = append(texts, e.source+"\n--\n"+rows)
		}
		if records {
			require.NoError(t, os.WriteFile(file, []byte(strings.Join(texts, "\n\n")+"\n"), 0o666))
		}
	}
}
