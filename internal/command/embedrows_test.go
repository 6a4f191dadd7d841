package command

import (
	"fmt"
	"image"
	"image/png"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/embeddings/audit"
	"github.com/metrixml/metrix/internal/embeddings/serve"
	"github.com/metrixml/metrix/internal/embeddings/vectors"
)

func tableOf(t *testing.T, index string) *vectors.Table {
	t.Helper()
	table, err := vectors.ReadTable(index)
	require.NoError(t, err)
	return table
}

// shelves writes three photographs with four products each, and returns a table with a line for each box.
func shelves(t *testing.T) string {
	table := "file_name,label,xmin,ymin,xmax,ymax,category,Shelf No,content\n"
	for photo := range 3 {
		tiles(t, fmt.Sprintf("shop/%d.png", photo), 1, photo)
		for k := range 4 {
			table += fmt.Sprintf("%d.png,p%d,%d,0,%d,16,c%d,00%[1]d,\n", photo, k, 4*k, 4*k+4, k/2)
		}
	}
	return table
}

func TestPathAndBoxIdentifyARow(t *testing.T) {
	inFolder(t)
	model := disturbed(t, "arch: conv4, width: 8, dim: 8", "size: 16")
	text := shelves(t)
	write := func(text string) { require.NoError(t, os.WriteFile("shop/metadata.csv", []byte(text), 0o644)) }
	inBucket := "file://" + filepath.ToSlash(t.TempDir()) + "/indexes/shop.npy"
	for index, data := range map[string]string{"a.npy": "shop/metadata.csv", "a.parquet": "shop/metadata.csv", "folder.npy": "shop", inBucket: "shop/metadata.csv"} {
		write(text)
		update := func() string { return says(t, "embed", model, data, "--out", index, "--update") }
		update()
		table := tableOf(t, index)
		require.Equal(t, vectors.Row{
			Path: "1.png", Label: "p1", Content: table.Contents[5], Box: vectors.Box{4, 0, 8, 16},
			Columns: map[string]string{"category": "c0", "Shelf No": "001", "content_1": ""},
		}, table.Row(5), index)
		require.Empty(t, strings.Join(table.Splits, ""), "the table has no splits")
		require.Contains(t, update(), "0 added, 0 changed, 0 moved, 0 removed\n")
		require.Contains(t, refusal(t, "embed", model, data, "--out", index), "exists")
		require.Equal(t, 12, evaluateEmbeddings(t, index).Rows)
		require.Contains(t, says(t, "eval", model, data, "--index", index), "12 of the 12 queries are in the index themselves")

		write(strings.NewReplacer("0.png,p0,0,0,4", "0.png,p0,0,0,3", "1.png,p1", "1.png,p2", "c1,002", "sale,002").Replace(text))
		require.Contains(t, update(), "0 added, 1 changed, 0 moved, 0 removed, 1 relabelled, 2 with changed columns")
		require.Equal(t, "sale", tableOf(t, index).Columns["category"][11])
	}
	left, err := filepath.Glob(os.Getenv("XDG_CACHE_HOME") + "/metrix/*/*/shop.npy*")
	require.NoError(t, err)
	require.Empty(t, left, "no copy of the bucket's index stays")

	write(text)
	answers[audit.Report](t, "audit", model, "shop/metadata.csv", "--out", "audit")
	says(t, "embed", model, "audit/clean.csv", "--out", "clean.npy")
	require.ElementsMatch(t, tableOf(t, "audit/vectors.npy").Boxes, tableOf(t, "clean.npy").Boxes)
}

func TestARowWithoutASplitGetsNone(t *testing.T) {
	inFolder(t)
	tiled(t, "%d_%d.png", 0, 1, 0, 3)
	lines := `{"path": "0_0.png", "label": "a", "split": "train", "price": 1.50}
{"path": "0_1.png", "label": "a", "note": "` + strings.Repeat("long", 2000) + `"}
{"path": "0_2.png", "label": "b", "split": "test"}`
	require.NoError(t, os.WriteFile("t.jsonl", []byte(lines), 0o644))
	require.Contains(t, says(t, "embed", disturbed(t, "arch: conv4, width: 8, dim: 8", "size: 16"), "t.jsonl", "--out", "t.npy"), `"note" is not stored`)
	require.Equal(t, []string{"train", "", "test"}, tableOf(t, "t.npy").Splits)
	require.Equal(t, []string{"price"}, tableOf(t, "t.npy").ColumnNames())
}

func TestARebuildKeepsHowLabelsAreReadOrSaysWhatChanges(t *testing.T) {
	inFolder(t)
	old, newer := disturbed(t, "arch: conv4, width: 8, dim: 8", "size: 16"), disturbed(t, "arch: conv4, width: 8, dim: 4", "size: 16")
	tiled(t, "shelf/2024/shot%[2]d-sku%[1]d.png", 0, 2, 0, 2)
	says(t, "embed", old, "shelf", "--out", "i.npy", "--pattern", `(sku\d)`)
	before := tableOf(t, "i.npy").Labels
	require.NotContains(t, says(t, "embed", newer, "./shelf/", "--out", "i.npy", "--force"), "relabelled")
	require.Equal(t, before, tableOf(t, "i.npy").Labels)
	require.Contains(t, says(t, "embed", old, "shelf", "--out", "i.npy", "--force", "--update", "--pattern", `sku(\d)`), `from "sku0" to "0"`)
	require.NoError(t, os.Rename("shelf", "moved"))
	require.Contains(t, says(t, "embed", newer, "moved", "--out", "i.npy", "--force"), "4 images are relabelled")
}

// The frames differ only at their left edge, which the centre crop does not see.
func TestAPretrainedModelSaysThatItCropsAndItsIndexKeepsTheFit(t *testing.T) {
	inFolder(t)
	run := disturbed(t, "arch: conv4, width: 8, dim: 8", "size: 16, resize: 18")
	says(t, "export", run, "--out", "m.safetensors")
	for k := range 6 {
		img := image.NewGray(image.Rect(0, 0, 64, 16))
		for y := range 16 {
			copy(img.Pix[64*y:], strings.Repeat("\xff", 1+2*k))
		}
		require.NoError(t, os.MkdirAll(fmt.Sprint("frames/", k/2), 0o755))
		f, err := os.Create(fmt.Sprintf("frames/%d/%d.png", k/2, k))
		require.NoError(t, err)
		require.NoError(t, png.Encode(f, img))
		require.NoError(t, f.Close())
	}
	notes := func(args ...string) string {
		_, errs, _, err := execute(NewMetrix(), args...)
		require.NoError(t, err)
		return errs
	}
	best := func() string {
		return answers[serve.Results](t, "search", "m.safetensors", "--index", "i.npy", "frames/2/5.png").Results[0].Hits[0].Path
	}
	embed := []string{"embed", "m.safetensors", "frames", "--out", "i.npy"}
	for _, command := range [][]string{embed, {"eval", "m.safetensors", "frames"}, {"eval", "m.safetensors", "frames", "--index", "i.npy"}, {"audit", "m.safetensors", "frames", "--out", "a"}} {
		require.Regexp(t, "discards 78 % of a typical image's width.*--fit squeeze", notes(command...))
	}
	require.Equal(t, "0/0.png", best())
	require.Contains(t, refusal(t, append(embed, "--update", "--fit", "squeeze")...), "was not built with --fit squeeze")
	for _, flags := range [][]string{{"--force", "--fit", "squeeze"}, {"--update"}, {"--force"}} {
		require.NotContains(t, notes(append(embed, flags...)...), "discards")
		require.Equal(t, "2/5.png", best(), flags)
	}
	require.NotContains(t, notes(append(embed, "--force", "--fit", "crop")...), "discards")
	require.Equal(t, "0/0.png", best())
	require.Contains(t, refusal(t, "eval", run, "frames", "--fit", "squeeze"), "--set data.fit=squeeze")
}
