package dataset

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset/internal/packfile"
)

func piecesOf(t *testing.T, dir string) *PackPieces {
	pieces, err := Reading{}.OpenPieces(t.Context(), dir)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, pieces.Close()) })
	return pieces.(*PackPieces)
}

func requirePiecesHaveAllRows(t *testing.T, dir string) {
	describe := func(set *Set, row imageRef) string {
		img, err := row.split.Decode(row.index)
		require.NoError(t, err)
		return fmt.Sprintln(row.split.File(row.index), row.label(), set.Part(row.split, row.index), row.split.Columns(row.index), img.Pix)
	}
	var want []string
	whole := opened(t, Reading{}.OpenImages, dir)
	for _, row := range pick(whole.rows(), whole.byLine()) {
		want = append(want, describe(whole, row))
	}
	pieces := piecesOf(t, dir)
	got := make([]string, pieces.Summary().Rows)
	for k := range pieces.Len() {
		set, places, err := pieces.Read(k)
		require.NoError(t, err)
		for i, row := range set.rows() {
			got[places[i]] = describe(set, row)
		}
	}
	require.Equal(t, want, got)
}

func TestALargerPackHasRecordsBesideTheListOfEarlierReleases(t *testing.T) {
	files := fileMap{}
	for i := range leastRecordRows {
		files[fmt.Sprintf("c%d/%d.ppm", i%7, i)] = tinyImage(fmt.Sprint(i))
	}
	source := filepath.Join(t.TempDir(), "photos.tar")
	writeTar(t, source, files)
	dir := packOfPath(t, PackOptions{Encoded: true}, source)
	requirePiecesHaveAllRows(t, dir)

	var earlier packIndex
	require.NoError(t, earlier.read(dir, packfile.ListFile))
	require.Equal(t, packfile.EncodedVersion, earlier.Version)
	require.NoError(t, os.Remove(filepath.Join(dir, packfile.ListFile)))
	require.Equal(t, earlier.Train.images, opened(t, OpenPack, dir).Train.Images)

	intact := filesIn(t, dir)[packfile.PiecesFile]
	put(t, dir, packfile.PiecesFile, intact[:len(intact)-1]+"x")
	pieces := piecesOf(t, dir)
	_, _, err := pieces.Read(pieces.Len() - 1)
	require.ErrorContains(t, err, packfile.PiecesFile+" is damaged")
}

func TestSamplesWithoutLabelsKeepTheirKeysAndCaptions(t *testing.T) {
	dir := t.TempDir()
	writeArchives(t, dir, map[string]fileMap{
		"000.tar": {"1.ppm": tinyImage("1"), "1.json": `{"key": "1", "width": 2}`, "1.txt": "a boot\n"},
		"001.tar": {"2.ppm": tinyImage("2"), "2.json": `{"key": "2", "tags": ["red"]}`},
	})
	for _, data := range []string{dir, partsOfPath(t, PackOptions{Encoded: true}, dir)} {
		rows, _ := foundRows(t, data)
		require.Contains(t, rows["1.ppm"], "map[key:1 txt:a boot width:2]")
		require.Contains(t, rows["2.ppm"], `map[key:2 tags:["red"]]`)
	}
}

func FuzzPackPieces(f *testing.F) {
	f.Add([]byte("\x02\x00\x00\x00\x00" + "\x02\x00\x02p\x02a\x00\x00\x00\x00\x00\x00\x02\x02\x06\x00" + strings.Repeat("s", 32) + "\x00\x00"))
	f.Fuzz(func(t *testing.T, data []byte) {
		p, r := &PackPieces{packIndex: &packIndex{Header: packfile.Header{Version: packfile.RecordsVersion}}, imageBytes: 3}, stream(t, data)
		p.decodeSummary(r)
		set, places := p.decodePiece(r)
		for i := 0; i < len(places) && r.OK(); i++ {
			offset, length := set.Test.Extent(i)
			require.LessOrEqual(t, offset+length, p.imageBytes)
			require.Less(t, places[i], p.summary.Rows)
			set.Test.Columns(i)
		}
	})
}
