package command

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/embeddings/vectors"
)

// album is a folder of photographs in two folders and one beside them, with a copy and a broken file.
func album(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	made := filepath.Join(dir, "made")
	require.NoError(t, dataset.Synth(t.Context(), made, dataset.SynthConfig{Classes: 4, Images: 3, Side: 40, Seed: 1}))
	set, err := dataset.Open(made, "auto")
	require.NoError(t, err)
	root := filepath.Join(dir, "photos")
	for i, name := range []string{"cats/1.jpg", "cats/2.jpg", "dogs/1.jpg", "dogs/2.jpg", "beach.jpg", "dogs/copy.jpg"} {
		data, err := os.ReadFile(set.Train.File(i % 5))
		require.NoError(t, err)
		require.NoError(t, os.MkdirAll(filepath.Dir(filepath.Join(root, name)), 0o755))
		require.NoError(t, os.WriteFile(filepath.Join(root, name), data, 0o644))
	}
	require.NoError(t, os.WriteFile(filepath.Join(root, "cats/broken.jpg"), []byte("no image"), 0o644))
	return root
}

// embedded is a network and the file of the vectors of an album.
func embedded(t *testing.T) (network, photos, index string) {
	t.Helper()
	network, _ = savedNetwork(t)
	photos, index = album(t), filepath.Join(t.TempDir(), "photos.npy")
	out, _, _, err := execute(NewMetrix(), "embed", network, photos, "--out", index)
	require.NoError(t, err)
	require.Contains(t, out, "6 vectors of 8 values")
	require.Contains(t, out, "1 image cannot be read and is left out, such as cats/broken.jpg")
	return network, photos, index
}

func TestEmbedAFolderOfPhotographs(t *testing.T) {
	network, photos, index := embedded(t)
	s, err := vectors.Read(index)
	require.NoError(t, err)
	require.Equal(t, []string{"beach.jpg", "cats/1.jpg", "cats/2.jpg", "dogs/1.jpg", "dogs/2.jpg", "dogs/copy.jpg"}, s.Paths)
	require.Equal(t, []string{"", "cats", "cats", "dogs", "dogs", "dogs"}, s.Labels)
	require.Equal(t, s.X[1*8:2*8], s.X[5*8:6*8], "a copy has the same vector")
	require.FileExists(t, s.File(5))

	_, _, code, err := execute(NewMetrix(), "embed", network, photos, "--out", index)
	require.Equal(t, cli.ExitUsage, code)
	require.ErrorContains(t, err, "--force replaces it")
}

// After images came, changed, moved and went, --update writes the file that a fresh run writes, and computes only what is new.
func TestEmbedUpdates(t *testing.T) {
	network, photos, index := embedded(t)
	read := func(file string) string {
		data, err := os.ReadFile(file)
		require.NoError(t, err)
		return string(data)
	}
	move := func(from, to string) {
		require.NoError(t, os.Rename(filepath.Join(photos, from), filepath.Join(photos, to)))
	}
	move("dogs/1.jpg", "cats/M\xfcnchen.jpg")
	move("cats/1.jpg", "beach.jpg")
	old, err := os.ReadFile(filepath.Join(photos, "cats/2.jpg"))
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(filepath.Join(photos, "new.jpg"), append(old, 0), 0o644))
	out, _, _, err := execute(NewMetrix(), "embed", network, photos, "--out", index, "--update")
	require.NoError(t, err)
	require.Contains(t, out, "5 of 7 images are embedded already", "but not the new one and the broken one")
	require.Contains(t, out, "1 added, 1 changed, 1 moved, 1 removed")
	fresh := filepath.Join(t.TempDir(), "fresh.npy")
	_, _, _, err = execute(NewMetrix(), "embed", network, photos, "--out", fresh, "--update")
	require.NoError(t, err)
	require.Equal(t, read(fresh), read(index))
	s, err := vectors.Read(index)
	require.NoError(t, err)
	require.Equal(t, []string{"beach.jpg", "cats/2.jpg", "cats/M%FCnchen.jpg", "dogs/2.jpg", "dogs/copy.jpg", "new.jpg"}, s.Paths)
	require.FileExists(t, s.File(2))

	other := filepath.Join(t.TempDir(), "other.npy")
	e, err := vectors.Begin(other, vectors.Maker{Network: "another"}, 1, "f32")
	require.NoError(t, err)
	require.NoError(t, e.Add(s.Contents[:1], []float32{1}))
	_, err = e.Finish(vectors.Table{Maker: vectors.Maker{Network: "another"}, Paths: s.Paths[:1], Labels: s.Labels[:1], Splits: s.Splits[:1], Contents: s.Contents[:1]})
	require.NoError(t, err)
	_, _, code, err := execute(NewMetrix(), "embed", network, photos, "--out", other, "--update")
	require.Equal(t, cli.ExitUsage, code)
	require.ErrorContains(t, err, "holds embeddings of another model")
}

// Every image of a folder gets an embedding, wherever it lies. The images of a split come first.
func TestEmbedFindsAllImagesOfAFolder(t *testing.T) {
	network, _ := savedNetwork(t)
	photos := album(t)
	for from, to := range map[string]string{"cats": "train/cats", "dogs": "test/dogs", "beach.jpg": "new/beach.jpg"} {
		require.NoError(t, os.MkdirAll(filepath.Dir(filepath.Join(photos, to)), 0o755))
		require.NoError(t, os.Rename(filepath.Join(photos, from), filepath.Join(photos, to)))
	}
	data, err := os.ReadFile(filepath.Join(photos, "new/beach.jpg"))
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(filepath.Join(photos, "top.jpg"), data, 0o644))
	index := filepath.Join(t.TempDir(), "v.parquet")
	_, _, _, err = execute(NewMetrix(), "embed", network, photos, "--out", index)
	require.NoError(t, err)
	s, err := vectors.Read(index)
	require.NoError(t, err)
	require.Equal(t, []string{"train/cats/1.jpg", "train/cats/2.jpg", "test/dogs/1.jpg", "test/dogs/2.jpg", "test/dogs/copy.jpg", "new/beach.jpg", "top.jpg"}, s.Paths)
	require.Equal(t, []string{"cats", "cats", "dogs", "dogs", "dogs", "new", ""}, s.Labels)
	require.Equal(t, []string{"train", "train", "test", "test", "test", "", ""}, s.Splits)
}

// Interrupted, it goes on after what was written; files and their pack have the same vectors.
func TestEmbedGoesOn(t *testing.T) {
	network, _ := savedNetwork(t)
	w := newWorkspace(t)
	e, err := (&encoding{engine: "auto", threads: 1}).open(t.Context(), NewMetrix(), network, nil)
	require.NoError(t, err)
	defer e.Close()
	set, err := dataset.OpenImages(w.data, "auto")
	require.NoError(t, err)
	whole, rest := filepath.Join(w.dir, "whole.npy"), filepath.Join(w.dir, "rest.npy")
	p, err := vectors.Begin(rest, e.Maker, e.Dim, "f32")
	require.NoError(t, err)
	mark := make([]float32, 2*e.Dim)
	mark[0], mark[e.Dim] = 1, 1
	var keys []vectors.Key
	for i := range 2 {
		data, err := os.ReadFile(set.Train.File(i))
		require.NoError(t, err)
		keys = append(keys, vectors.KeyOf(data))
	}
	require.NoError(t, p.Add(keys, mark))
	require.NoError(t, p.Close())

	pack := filepath.Join(w.dir, "pack")
	_, _, _, err = execute(NewMetrix(), "data", "pack", w.data, pack, "--side", "0")
	require.NoError(t, err)
	_, _, _, err = execute(NewMetrix(), "embed", network, pack, "--out", whole)
	require.NoError(t, err)
	out, _, _, err := execute(NewMetrix(), "embed", network, w.data, "--out", rest)
	require.NoError(t, err)
	require.Contains(t, out, "2 of 95 images are embedded already")
	a, err := vectors.Read(whole)
	require.NoError(t, err)
	b, err := vectors.Read(rest)
	require.NoError(t, err)
	require.Equal(t, mark, b.X[:2*e.Dim])
	require.Equal(t, a.X[2*e.Dim:], b.X[2*e.Dim:])
	require.Equal(t, a.Paths, b.Paths)
}

func TestEmbedRefusesWithASentence(t *testing.T) {
	network, _ := savedNetwork(t)
	empty, text := t.TempDir(), filepath.Join(t.TempDir(), "notes.txt")
	require.NoError(t, os.WriteFile(text, nil, 0o644))
	out := filepath.Join(t.TempDir(), "v.npy")
	for want, args := range map[string][]string{
		"usage: metrix embed CHECKPOINT IMAGES": {network},
		`"out" not set`:                         {network, empty},
		"holds no checkpoint":                   {empty, album(t), "--out", out},
		"holds no image":                        {network, empty, "--out", out},
		"names its columns":                     {network, text, "--out", out},
		"must end in .npy":                      {network, album(t), "--out", text + ".csv"},
		"choose another file with --out":        {network, album(t), "--out", filepath.Join(empty, "no", "v.npy")},
		"a whole number from 1 to 1024":         {network, empty, "--out", out, "--threads", "1000000000"},
	} {
		_, _, code, err := execute(NewMetrix(), append([]string{"embed"}, args...)...)
		require.ErrorContains(t, err, want)
		require.Equal(t, cli.ExitUsage, code, "%v", err)
	}
	require.NoFileExists(t, out)
	require.NoFileExists(t, out+".partial")
}
