package command

import (
	"fmt"
	"image"
	"image/png"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/embed"
	"github.com/metrixml/metrix/internal/embeddings/vectors"
	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/onednn"
	"github.com/metrixml/metrix/internal/eval/featurecache"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/testenv"
)

// train, embed, eval and audit compute the features of an image once, and its vector has the same bits with the cache, without it, and alone.
func TestCommandsShareCachedFeatures(t *testing.T) {
	if _, err := onednn.Find(engine.F32); err != nil {
		t.Skip(err)
	}
	inFolder(t)
	tiled(t, "photos/%d/%d.png", 0, 8, 0, 7)
	files := func() []string {
		all, err := filepath.Glob(filepath.Join(featurecache.Folder(), "*", "*"))
		require.NoError(t, err)
		return all
	}
	train := func(out string, more ...string) string {
		return answers[trainReport](t, slices.Concat([]string{"train", "photos", "--out", out}, tinyBackbone, []string{"--set=engine.name=onednn", "--set=model.search=whitening"}, more)...).ParameterHash
	}
	metrix := func(args ...string) { // oneDNN chooses its instructions once in a process
		output, err := program(t, "metrix", args...).CombinedOutput()
		require.NoError(t, err, string(output))
	}
	vectorsOf := func(file string) *vectors.Set {
		metrix("embed", "run", "photos", "--out", file, "--engine", "onednn")
		set, err := vectors.Read(file)
		require.NoError(t, err)
		return set
	}
	hash := train("run")
	filled := files()
	require.NotEmpty(t, filled)
	warm := vectorsOf("warm.npy")
	metrix("eval", "run", "photos", "--engine", "onednn")
	metrix("audit", "run", "photos", "--out", "audit", "--engine", "onednn")
	require.Equal(t, filled, files(), "nothing is computed again")

	require.NoError(t, os.RemoveAll(featurecache.Folder()))
	require.Equal(t, warm.X, vectorsOf("cold.npy").X)
	filled = files()
	require.Equal(t, hash, train("again", "--workers", "2"))
	require.Equal(t, filled, files(), "train reads what embed has cached")

	e, err := embed.Open(t.Context(), "run") // as serve does
	require.NoError(t, err)
	defer e.Close()
	data, err := os.ReadFile(warm.File(9))
	require.NoError(t, err)
	img, err := e.Decode(data)
	require.NoError(t, err)
	alone, err := e.Embed([]image.Image{img})
	require.NoError(t, err)
	require.Equal(t, warm.X[9*warm.Dim:][:warm.Dim], alone[0])

	_, notes, _, err := execute(NewMetrix(), "eval", "--embeddings", "warm.npy", "--split", "all")
	require.NoError(t, err)
	require.Contains(t, notes, "trained on 56 of these 56")
}

func TestElongatedImagesAreSqueezed(t *testing.T) {
	testenv.Long(t)
	inFolder(t)
	tiled(t, "square/%d/%d.png", 0, 4, 0, 5)
	for i := range 20 {
		img := image.NewGray(image.Rect(0, 0, 40, 20))
		img.Pix[i], img.Pix[400+i/5] = 255, 200
		require.NoError(t, os.MkdirAll(fmt.Sprint("wide/", i/5), 0o755))
		f, err := os.Create(fmt.Sprintf("wide/%d/%d.png", i/5, i))
		require.NoError(t, err)
		require.NoError(t, png.Encode(f, img))
		require.NoError(t, f.Close())
	}
	for i, c := range []struct {
		args      []string
		fit, says string
	}{
		{[]string{"wide"}, dataset.FitSqueeze, "squeezed"},
		{[]string{"square"}, dataset.FitCrop, "centre-cropped"},
		{[]string{"wide", "--set=data.fit=crop"}, dataset.FitCrop, ""},
	} {
		out := fmt.Sprint("run", i)
		require.Contains(t, says(t, slices.Concat([]string{"train", "--out", out}, c.args, tinyBackbone[:2], brief)...), c.says)
		r, err := rundir.ReadRecipe(out)
		require.NoError(t, err)
		require.Equal(t, c.fit, r.Data.Fit)
		require.Equal(t, c.fit == dataset.FitSqueeze, r.Data.Resize == r.Data.Size)
	}
	says(t, slices.Concat([]string{"train", "wide", "--out", "run0", "--resume"}, tinyBackbone[:2], brief)...)
	says(t, append([]string{"train", "wide", "--from", "run0", "--out", "all", "--set=data.refit=no"}, brief...)...)
	r, err := rundir.ReadRecipe("all")
	require.NoError(t, err)
	require.Equal(t, dataset.FitSqueeze, r.Data.Fit)
	require.Equal(t, []float64{1.5, 2.666}, r.Data.Augment.Ratio)
}
