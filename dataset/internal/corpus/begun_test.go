package corpus

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/eval/split"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/results/splitfile"
	"github.com/metrixml/metrix/recipe"
)

// begun is a line of testdata/begun.jsonl: the split.json of a run whose release read a dataset of the corpus otherwise than today's.
type begun struct {
	Dataset string
	Version int
	Split   splitfile.File
}

// find returns the dataset at a path as the run has read it.
func (b begun) find(t *testing.T, path string, reading dataset.Reading) (*dataset.Set, error) {
	out, r := t.TempDir(), recipe.Default()
	r.Version, r.Data.Label = b.Version, reading.Label
	if reading.Layout != "" {
		r.Data.Layout = reading.Layout
	}
	text, err := b.Split.Encode()
	require.NoError(t, err)
	require.NoError(t, rundir.WriteSplit(out, text))
	run, err := split.ReadInventory(t.Context(), out)
	require.NoError(t, err)
	datasets := new(split.Opener)
	t.Cleanup(func() { assert.NoError(t, datasets.Close()) })
	return datasets.AsRun(t.Context(), run, path, r)
}

func TestARunOfAnEarlierReleaseFindsItsImages(t *testing.T) {
	entries := map[string]*entry{}
	for _, file := range corpusFiles(t) {
		for _, e := range parse(t, file) {
			entries[e.name] = e
		}
	}
	text, err := os.ReadFile("testdata/begun.jsonl")
	require.NoError(t, err)
	for line := range strings.Lines(string(text)) {
		var b begun
		require.NoError(t, json.Unmarshal([]byte(line), &b))
		e := entries[b.Dataset]
		set, err := b.find(t, filepath.Join(write(t, e.files...), e.path), e.reading)
		require.NoError(t, err, b.Dataset)
		own := b.Split.Own(set)
		require.NotNil(t, own, "%s, in version %d", b.Dataset, b.Version)
		pool := own.Pool()
		for i, im := range b.Split.Images {
			assert.Equal(t, im.Label, pool.Classes[pool.Images[i].Class], b.Dataset)
			sum, _ := split.Hash(t.Context(), &dataset.Set{Train: pool.Select([]int{i}), Test: pool.Select(nil)})
			assert.Equal(t, []uint64{im.Sum}, sum, "%s: %s", b.Dataset, im.Path)
		}
	}
}
