package dataset

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/numeric/random"
	"github.com/metrixml/metrix/internal/storage/parts"
)

// indexedRows describes the rows of a set as an index of embeddings has them, and says whether one has a camera.
func indexedRows(set *Set) (lines []string, restricted bool) {
	all := set.rows()
	for _, at := range set.byLine() {
		row := all[at]
		part := set.Part(row.split, row.index)
		if set.Halved {
			part = ""
		}
		sum, _ := row.split.Sum(row.index)
		lines = append(lines, fmt.Sprintf("%s %q %q %q %q %s", set.Root, row.split.File(row.index), row.label(), part, row.split.Columns(row.index), sum))
		restricted = restricted || row.image().Camera > 0
	}
	return lines, restricted
}

// scansLikeTheReference reports whether the scans of some shards give their rows in ranges, and requires that these are the rows of OpenImages.
func scansLikeTheReference(t *testing.T, source string) (inRanges bool) {
	pieces, _ := Reading{}.OpenPieces(t.Context(), source)
	shards, found := pieces.(*ShardPieces)
	if !found {
		return false
	}
	defer shards.Close()
	var got []string
	var scanned Scanned
	job := parts.Job{Address: t.TempDir(), ID: "scans", Parts: shards.Len(), Ext: ".scan"}
	job.Write = func(ctx context.Context, shard int, f *os.File) error {
		return shards.Scan(ctx, shard, f, func(*Set, io.Writer) (map[int]error, error) { return nil, nil })
	}
	job.Finish = func(ctx context.Context, folder *parts.Folder, m *parts.Manifest) (err error) {
		scanned, err = shards.Open(ctx, folder, m)
		for first := 0; err == nil && first < scanned.Summary.Rows; first += 5 {
			var piece *Set
			piece, err = scanned.Read(first, min(first+5, scanned.Summary.Rows))
			lines, _ := indexedRows(piece)
			got = append(got, lines...)
		}
		return err
	}
	_, err := job.Do(t.Context(), parts.Task{})
	whole, refusal := Reading{}.OpenImages(source)
	if refusal != nil {
		require.Error(t, err, source)
		return false
	}
	defer whole.Close()
	if errors.Is(err, ErrWhole) || err == nil && scanned.Read == nil {
		return false
	}
	require.NoError(t, err, source)
	want, restricted := indexedRows(whole)
	require.Equal(t, want, got, source)
	require.Equal(t, restricted, scanned.Summary.Restricted, source)
	require.Equal(t, whole.Layout, scanned.Set.Layout, source)
	slowReads := func(note string) bool { return strings.HasSuffix(note, "makes that unnecessary") }
	require.ElementsMatch(t, slices.DeleteFunc(whole.Notes(), slowReads), scanned.Set.Notes(), source)
	return true
}

func TestScansGiveTheRowsOfTheWholeDataset(t *testing.T) {
	if testing.Short() {
		t.Skip("computes a slow reference")
	}
	const datasets = 50
	r, regular := random.Of(8, random.Test), 0
	for range datasets {
		if scansLikeTheReference(t, randomShards(t, r)) {
			regular++
		}
	}
	require.Greater(t, regular, datasets*3/4)
	sources, _ := filepath.Glob(filepath.Join(downloads(t), "*", "*"))
	require.NotEmpty(t, slices.DeleteFunc(sources, func(source string) bool { return !scansLikeTheReference(t, source) }))
}
