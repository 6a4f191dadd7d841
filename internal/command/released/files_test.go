package released

import (
	"bytes"
	"encoding/binary"
	"encoding/csv"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// These functions read files as docs/reference/outputs.md describes them, without the product's own readers.

func readFile(t *testing.T, path string) []byte {
	t.Helper()
	content, err := os.ReadFile(path)
	require.NoError(t, err)
	return content
}

func readJSON(t *testing.T, path string, into any) {
	t.Helper()
	require.NoError(t, json.Unmarshal(readFile(t, path), into), path)
}

func isMissing(path string) bool {
	_, err := os.Stat(path)
	return errors.Is(err, fs.ErrNotExist)
}

type loggedStep struct {
	Step int
	Loss struct{ Total float64 }
}

// readSteps returns the training steps in a run's step log.
func readSteps(t *testing.T, run string) (steps []loggedStep) {
	t.Helper()
	for line := range bytes.Lines(readFile(t, filepath.Join(run, "steps.jsonl"))) {
		if bytes.Contains(line, []byte(`"loss":{`)) {
			var step loggedStep
			require.NoError(t, json.Unmarshal(line, &step), "%s", line)
			steps = append(steps, step)
		}
	}
	return steps
}

// index is the content of a .npy index.
type index struct {
	Paths, Labels []string
	vectors       []float32
}

// cutArray returns the header of the first array of a .npy file, and all that follows it.
func cutArray(file []byte) (header, rest []byte) {
	end := 10 + int(binary.LittleEndian.Uint16(file[8:]))
	return file[10:end], file[end:]
}

func readIndex(t *testing.T, path string) (x index) {
	t.Helper()
	header, rest := cutArray(readFile(t, path))
	shape := regexp.MustCompile(`\((\d+), (\d+)\)`).FindSubmatch(header)
	require.NotNil(t, shape, "%s", header)
	rows, err := strconv.Atoi(string(shape[1]))
	require.NoError(t, err)
	dim, err := strconv.Atoi(string(shape[2]))
	require.NoError(t, err)
	x.vectors = make([]float32, rows*dim)
	size, err := binary.Decode(rest, binary.LittleEndian, x.vectors)
	require.NoError(t, err)
	_, about := cutArray(rest[size:])
	require.NoError(t, json.Unmarshal(about, &x))
	require.Len(t, x.Paths, rows)
	return x
}

// assertSameIndex compares unit vectors of a few dimensions, so the tolerance admits only another rounding.
func assertSameIndex(t *testing.T, stored, written string) {
	t.Helper()
	want, got := readIndex(t, stored), readIndex(t, written)
	require.NotEmpty(t, want.vectors)
	require.Equal(t, want.Paths, got.Paths)
	assert.Equal(t, want.Labels, got.Labels)
	require.Len(t, got.vectors, len(want.vectors))
	assert.InDeltaSlice(t, want.vectors, got.vectors, 1e-4)
}

// readSplit returns the label and the split of each image in a run's split.json.
func readSplit(t *testing.T, run string) map[string][2]string {
	t.Helper()
	var file struct {
		Images []struct{ Path, Label, Split string }
	}
	readJSON(t, filepath.Join(run, "split.json"), &file)
	images := map[string][2]string{}
	for _, image := range file.Images {
		images[image.Path] = [2]string{image.Label, image.Split}
	}
	return images
}

// assertSameSplit compares a run's split.json with the release's, if the release has listed the images in one.
func assertSameSplit(t *testing.T, expected, run string) {
	t.Helper()
	if isMissing(filepath.Join(expected, "split.json")) {
		return
	}
	if want := readSplit(t, expected); len(want) > 0 {
		assert.Equal(t, want, readSplit(t, run), "split.json")
	}
}

// readQueries returns the paths and labels in a run's predictions.csv.
func readQueries(t *testing.T, run string) (queries []string) {
	t.Helper()
	rows, err := csv.NewReader(bytes.NewReader(readFile(t, filepath.Join(run, "predictions.csv")))).ReadAll()
	require.NoError(t, err)
	for _, row := range rows[1:] {
		queries = append(queries, row[0]+" "+row[1])
	}
	slices.Sort(queries)
	return queries
}

// assertSameQueries compares the queries in a run's predictions.csv with the release's, if the release has written that file.
func assertSameQueries(t *testing.T, expected, run string) {
	t.Helper()
	if !isMissing(filepath.Join(expected, "predictions.csv")) {
		assert.Equal(t, readQueries(t, expected), readQueries(t, run), "predictions.csv")
	}
}
