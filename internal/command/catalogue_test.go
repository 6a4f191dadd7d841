package command

import (
	"fmt"
	"os"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTrainingOnACatalogue(t *testing.T) {
	inFolder(t)
	tiled(t, "shop/train/c%02d/%d.png", 0, 8, 0, 1)
	tiled(t, "shop/unlabelled/%02d-%d.png", 0, 8, 1, 5)
	tiled(t, "queries/c%02d/%d.png", 0, 8, 5, 7)
	table := "path,label\n"
	for class := range 8 {
		table += fmt.Sprintf("shop/train/c%02d/0.png,c%02[1]d\n", class)
		for number := 1; number < 5; number++ {
			table += fmt.Sprintf("shop/unlabelled/%02d-%d.png,\n", class, number)
		}
	}
	require.NoError(t, os.WriteFile("shop.csv", []byte(table), 0o600))
	backbone := disturbed(t, "arch: vit4, width: 16, head: none, pretrained: elsewhere", "size: 16, resize: 16")
	train := func(data, out string, more ...string) trainReport {
		return answers[trainReport](t, searchOnViT(backbone, data, out, more...)...)
	}

	one := train("shop.csv", "table", "--workers=1")
	require.Equal(t, 32, one.Final.Chosen().Guessed)
	require.Empty(t, one.Summary.Scores)
	require.Contains(t, one.Summary.Verdict, "no score and no threshold")
	require.Contains(t, fmt.Sprint(one.Summary.Warnings), "--index")
	page, err := os.ReadFile(one.Report)
	require.NoError(t, err)
	require.NotRegexp(t, "All scores|Where does it fail|Recall@1 0", string(page))
	require.NoFileExists(t, "table/predictions.csv")
	require.Equal(t, one.ParameterHash, train("shop", "folders", "--workers=2").ParameterHash)
	says(t, "data", "pack", "shop", "shop.pack")
	require.Equal(t, one.ParameterHash, train("shop.pack", "packed").ParameterHash)

	says(t, "embed", "folders", "shop", "--out", "shop.npy")
	require.Contains(t, says(t, "eval", "folders", "queries", "--index", "shop.npy"), "8 labelled images of 8 classes")

	tiles(t, "shop/unlabelled/more.png", 0, 9)
	require.Contains(t, refusal(t, searchOnViT(backbone, "shop", "folders", "--resume")...), "more.png")
	require.NoError(t, os.Remove("shop/unlabelled/more.png"))

	require.NoError(t, os.Rename("queries", "shop/test"))
	tested := train("shop", "tested")
	require.Equal(t, one.ParameterHash, tested.ParameterHash, "test images change no head")
	require.Equal(t, 16, tested.Test.Queries)
	require.NotContains(t, says(t, "compare", "table", "tested"), " 0.0 ± 0.0")
	says(t, "embed", "tested", "shop", "--out", "all.npy")
	require.Contains(t, says(t, "eval", "tested", "shop/test", "--index", "all.npy"), "of 8 classes")
}
