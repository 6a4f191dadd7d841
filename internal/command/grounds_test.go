package command

import (
	"bytes"
	"fmt"
	"image"
	"image/png"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/embeddings/vectors"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/storage/parts"
	"github.com/metrixml/metrix/internal/testenv"
)

// writeLogo writes a white stripe on a transparent ground.
func writeLogo(t *testing.T, file string, column int) {
	logo := image.NewNRGBA(image.Rect(0, 0, 8, 8))
	for y := range 8 {
		logo.Set(column, y, image.White)
	}
	var b bytes.Buffer
	require.NoError(t, png.Encode(&b, logo))
	require.NoError(t, os.WriteFile(file, b.Bytes(), 0o666))
}

// blankLogos rewrites an index as release 0.7.0 wrote it, in which all logos have one vector.
func blankLogos(t *testing.T, index string) {
	set, err := vectors.Read(index)
	require.NoError(t, err)
	set.BlackGrounds = false
	for row, path := range set.Paths {
		if strings.Contains(path, "logo") {
			copy(set.X[row*set.Dim:], set.X[:set.Dim])
		}
	}
	target, err := vectors.OpenTarget(t.Context(), index, parts.Task{})
	require.NoError(t, err)
	defer target.Close()
	partial, err := target.Scratch(set.Maker, set.Dim)
	require.NoError(t, err)
	defer partial.Close()
	require.NoError(t, partial.Add(set.Contents, set.X))
	require.NoError(t, target.Publish(t.Context(), partial, set.Table))
}

func TestAnUpdateEmbedsBlankLogosAgain(t *testing.T) {
	eachKindOfIndex(t, func(t *testing.T, s shop, index string) {
		for column := range 2 {
			writeLogo(t, filepath.Join(s.images, "train", "c0", fmt.Sprint("logo", column, ".png")), 3+column)
		}
		s.leaves(t, index, 102, "--update")
		want, err := vectors.Read(index)
		require.NoError(t, err)
		require.Empty(t, want.Outdated(index))

		blankLogos(t, index)
		earlier, err := vectors.Read(index)
		require.NoError(t, err)
		require.Contains(t, earlier.Outdated(index), "such as train/c0/logo0.png, as blank")
		said, err := s.embed(index, "--update")
		require.NoError(t, err)
		require.Contains(t, said, "2 images that an earlier release read as blank are embedded again")
		got, err := vectors.Read(index)
		require.NoError(t, err)
		require.Equal(t, want.X, got.X)

		said, err = s.embed(index, "--update")
		require.NoError(t, err)
		require.NotContains(t, said, "blank")
	})
}

func TestAResumedRunSaysIfItsLogosGetAnotherGround(t *testing.T) {
	testenv.Long(t)
	trains(t)
	for _, hasLogo := range []bool{false, true} {
		w := newWorkspace(t)
		if hasLogo {
			files, err := filepath.Glob(filepath.Join(w.data, "*", "*.JPG"))
			require.NoError(t, err)
			writeLogo(t, files[0], 3)
		}
		out := filepath.Join(w.dir, "run")
		warns := func(flags ...string) bool {
			said := says(t, append([]string{"train", w.recipe, "--data", w.data, "--out", out, "--workers=1"}, flags...)...)
			return strings.Contains(said, "bits may differ")
		}
		require.False(t, warns("--set=train.steps=1"))
		path := filepath.Join(rundir.Checkpoints(out), "step-00000001", "manifest.json")
		manifest, err := os.ReadFile(path)
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(path, bytes.Replace(manifest, []byte(`"black_grounds": "true",`), nil, 1), 0o666))
		require.Equal(t, hasLogo, warns("--resume", "--set=train.steps=2"))
		require.False(t, warns("--resume", "--set=train.steps=3"))
	}
}
