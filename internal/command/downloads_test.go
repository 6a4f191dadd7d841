package command

import (
	"archive/zip"
	"bytes"
	"errors"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/embeddings/serve"
	"github.com/metrixml/metrix/internal/embeddings/vectors"
)

func TestEmbedKeepsTheOrderOfATable(t *testing.T) {
	network, _ := savedNetwork(t)
	inFolder(t)
	tiled(t, "%d/%d.png", 0, 2, 0, 3)
	table := "path,label,split\n1/2.png,b,gallery\n0/0.png,a,query\n0/gone.png,a,query\n0/1.png,a,gallery\n1/0.png,b,query\n1/1.png,b,gallery\n"
	require.NoError(t, os.WriteFile("t.csv", []byte(table), 0o666))
	out, _, _, err := execute(NewMetrix(), "embed", network, "t.csv", "--out", "t.npy")
	require.NoError(t, err)
	require.Regexp(t, `(?s)skipped: .*0/gone.png.*not by position`, out)
	s, err := vectors.Read("t.npy")
	require.NoError(t, err)
	require.Equal(t, []string{"1/2.png", "0/0.png", "0/1.png", "1/0.png", "1/1.png"}, s.Paths)
	require.Equal(t, 2, evaluateEmbeddings(t, "t.npy").Metrics.Queries)
}

func TestZipAndEncodedPackWorkLikeTheirFolder(t *testing.T) {
	essential(t)
	inFolder(t)
	tiled(t, "photos/%d/%d.png", 0, 6, 0, 6)
	var b bytes.Buffer
	z := zip.NewWriter(&b)
	require.NoError(t, errors.Join(z.AddFS(os.DirFS("photos")), z.Close(), os.WriteFile("photos.zip", b.Bytes(), 0o666)))
	says(t, "data", "pack", "photos.zip", "pack")
	var want []any
	for _, data := range []string{"photos", "photos.zip", "pack"} {
		run := answers[trainReport](t, append([]string{"train", data, "--out", data + "-run"}, tinyBackbone...)...)
		says(t, "embed", "photos-run", data, "--out", data+".npy")
		s, err := vectors.Read(data + ".npy")
		require.NoError(t, err)
		images, err := serve.OpenImages(&s.Table)
		require.NoError(t, err)
		img, err := images.Image(30)
		require.NoError(t, errors.Join(err, images.Close()))
		if got := []any{run.ParameterHash, s.X, s.Contents, img}; want == nil {
			want = got
		} else {
			require.Equal(t, want, got, data)
		}
	}
}
