package job

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset"
)

// writeTable lists the photos of some classes. The columns label and copy have the class, and kind joins two of them.
func writeTable(t *testing.T, header, classes string) {
	rows := header + "\n"
	for n, class := range classes {
		for i := range 8 {
			rows += fmt.Sprintf("photos/%[1]c/x%[2]dx.jpg,%[1]c,%[1]c,kind%[3]d\n", class, i, n/2)
		}
	}
	require.NoError(t, os.WriteFile("table.csv", []byte(rows), 0o644))
}

const tableHeader = "path,label,copy,kind"

func onTable(t *testing.T, q Request) Request {
	writeTable(t, tableHeader, "bcdefghijk")
	q.Data = "table.csv"
	recipe, err := os.ReadFile("r.yaml")
	require.NoError(t, err)
	if !strings.Contains(string(recipe), "batch:") { // the default one would follow the number of classes
		require.NoError(t, os.WriteFile("r.yaml", append(recipe, "\nbatch: {classes: 2}"...), 0o644))
	}
	return q
}

func TestOtherLabelsHaveTheirOwnRun(t *testing.T) {
	for _, order := range [][2][]string{{{"data.label=kind"}, nil}, {nil, {"data.label=kind"}}} {
		q := onTable(t, unnamed(t))
		first := folderOf(t, q, order[0]...)
		second := folderOf(t, q, order[1]...)
		require.NotEqual(t, first, second)
		require.Equal(t, first, folderOf(t, q, order[0]...))
		require.Equal(t, second, folderOf(t, q, order[1]...))
	}
	q := unnamed(t)
	q.Set = append(q.Set, "batch.classes=2")
	j := begin(t, q, `data.pattern="x(?P<label>[0-9])x"`)
	require.Contains(t, differenceOf(t, q, j), `data.pattern is "" instead of`)
}

func TestTheSameLabelsUnderAnotherKeyAreTheSameRun(t *testing.T) {
	q := onTable(t, unnamed(t))
	require.Empty(t, differenceOf(t, q, begin(t, q), "data.label=copy"))
	q = unnamed(t)
	require.Empty(t, differenceOf(t, q, begin(t, q, "data.layout=folder")))
}

func TestAColumnThatLabelsMoreImagesHasItsOwnRun(t *testing.T) {
	q := onTable(t, unnamed(t))
	table, err := os.ReadFile("table.csv")
	require.NoError(t, err)
	require.NoError(t, os.WriteFile("table.csv", []byte(strings.ReplaceAll(string(table), ".jpg,k,", ".jpg,,")), 0o644))
	j := begin(t, q)
	require.Contains(t, differenceOf(t, q, j, "data.label=copy"), "data.label is copy")
}

func TestARenamedColumnIsComparedWithTheInventory(t *testing.T) {
	q := onTable(t, unnamed(t))
	j := begin(t, q, "data.label=kind")
	writeTable(t, "path,label,copy,sort", "bcdefghijk")
	require.Empty(t, differenceOf(t, q, j, "data.label=sort"))
	require.Equal(t, `data.label is "" instead of kind`, differenceOf(t, q, j))
}

func TestADatasetThatTheRunCannotReadHasChanged(t *testing.T) {
	q := onTable(t, unnamed(t))
	j := begin(t, q, "data.label=kind", "data.fit=squeeze")
	writeTable(t, "path,label,copy,sort", "bcdefghijk")
	require.Empty(t, differenceOf(t, q, j, "data.label=sort"), "so its shapes are unknown")
}

func TestThePackOfATableIsTheSameDatasetWithoutItsColumn(t *testing.T) {
	q := onTable(t, unnamed(t))
	q.Set = append(q.Set, "data.decoder=go", "data.exif_rotation=off")
	rewritePhotos(t, imagesOfWidth(t, 8))
	j := begin(t, q, "data.label=kind")
	set, err := dataset.Reading{Label: "kind"}.Open("table.csv")
	require.NoError(t, err)
	defer set.Close()
	require.NoError(t, dataset.Pack(t.Context(), "pack", set, dataset.PackOptions{}))
	q.Data = "pack"
	require.Empty(t, differenceOf(t, q, j))
	require.Empty(t, differenceOf(t, q, j, "data.label=kind"))

	require.NoError(t, os.RemoveAll(j.Out))
	j = begin(t, q)
	q.Data = "table.csv"
	require.Empty(t, differenceOf(t, q, j, "data.label=kind"), "the run of the pack goes on with its table")
}

func TestALabelColumnThatIsInheritedNeedNotBeStated(t *testing.T) {
	q := onTable(t, fromModel(t))
	saveModel(t, "model", 4, 0.1, "data.label=kind")
	j := begin(t, q)
	require.Equal(t, "kind", j.Recipe.Data.Label)
	require.Empty(t, differenceOf(t, q, j))
	require.Equal(t, "data.label is label instead of kind", differenceOf(t, q, j, "data.label=label"))

	// With a class in both splits, the images no longer pass for the parent's.
	text, err := os.ReadFile("table.csv")
	require.NoError(t, err)
	rows := strings.ReplaceAll(strings.Replace(string(text), "\n", ",split\r", 1), "\n", ",train\n")
	rows = strings.Replace(strings.Replace(rows, "\r", "\n", 1), "train", "test", 1)
	require.NoError(t, os.WriteFile("table.csv", []byte(rows), 0o644))
	require.Empty(t, differenceOf(t, q, j))

	require.NoError(t, os.RemoveAll("model"))
	require.Empty(t, differenceOf(t, q, j))
}
