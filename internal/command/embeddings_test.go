package command

import (
	"encoding/binary"
	"encoding/json"
	"math"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/message/usererror"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
)

// writeEmbeddings stores tensors as one file and returns its path.
func writeEmbeddings(t *testing.T, tensors ...checkpoint.Tensor) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "set.safetensors")
	f, err := os.Create(path)
	require.NoError(t, err)
	require.NoError(t, checkpoint.WriteTensors(f, tensors))
	require.NoError(t, f.Close())
	return path
}

func embeddingsOf(dim int, x ...float32) checkpoint.Tensor {
	return checkpoint.Tensor{Name: "embeddings", Shape: []int{len(x) / dim, dim}, Data: x}
}

func labelsOf(labels ...float32) checkpoint.Tensor {
	return checkpoint.Tensor{Name: "labels", Shape: []int{len(labels)}, Data: labels}
}

func evaluateEmbeddings(t *testing.T, args ...string) embeddingsReport {
	t.Helper()
	text, _, _, err := execute(NewMetrix(), append([]string{"eval", "--json", "--embeddings"}, args...)...)
	require.NoError(t, err)
	var e embeddingsReport
	require.NoError(t, json.Unmarshal([]byte(text), &e))
	return e
}

// By hand, on the circle: 0 and 10 degrees are of class 7, 4 and 90 of class -2, 180 is alone. From 0
// the order is 4, 10 (first match second); from 10: 4, 0; from 4: 0, 10, 90; from 90: 10, 4.
func TestEvalEmbeddingsByHand(t *testing.T) {
	var x, long []float32
	for i, degrees := range []float64{0, 10, 4, 90, 180} {
		sin, cos := math.Sincos(degrees * math.Pi / 180)
		x = append(x, float32(cos), float32(sin))
		long = append(long, float32(cos)*float32(i+2), float32(sin)*float32(i+2))
	}
	labels := labelsOf(7, 7, -2, -2, 5)
	unit := writeEmbeddings(t, embeddingsOf(2, x...), labels)
	e := evaluateEmbeddings(t, unit, "--recall", "3,1,2", "--nmi", "--threads", "2")
	require.Empty(t, e.Normalised)
	require.Equal(t, []int{5, 3, 2}, []int{e.Rows, e.Classes, e.Dim})
	require.Equal(t, []int{4, 1}, []int{e.Metrics.Queries, e.Metrics.Skipped})
	for i, want := range []float64{0, 0.75, 1} {
		require.Equal(t, i+1, e.Metrics.Recall[i].K)
		require.Equal(t, want, e.Metrics.Recall[i].Value)
	}
	require.NotNil(t, e.NMI)
	require.Positive(t, e.SearchSeconds)

	scaled := writeEmbeddings(t, embeddingsOf(2, long...), labels)
	s := evaluateEmbeddings(t, scaled, "--recall", "1,2,3")
	require.Equal(t, []string{scaled}, s.Normalised)
	require.Equal(t, e.Metrics, s.Metrics)
	text, _, _, err := execute(NewMetrix(), "eval", "--embeddings", scaled)
	require.NoError(t, err)
	require.Contains(t, text, "have been normalised")
	require.Contains(t, text, "R@1 ")
	require.NotContains(t, text, "R@1000", "which is 100 for any network")
	require.Contains(t, text, "1 embeddings were not used as queries")
}

// Queries and gallery are two sets, as in In-Shop: a query does not meet the other queries.
// A chain of one class ends beside a cluster of another. Only re-ranking keeps the two apart.
func TestEvalReportsRerankingApart(t *testing.T) {
	var x []float32
	var classes []float32
	for i := range 60 {
		degrees := float64(i)
		if i >= 30 {
			degrees = 34 + 0.1*float64(i-30)
		}
		sin, cos := math.Sincos(degrees * math.Pi / 180)
		x, classes = append(x, float32(cos), float32(sin)), append(classes, float32(i/30))
	}
	file := writeEmbeddings(t, embeddingsOf(2, x...), labelsOf(classes...))
	plain, both := evaluateEmbeddings(t, file), evaluateEmbeddings(t, file, "--rerank")
	require.Nil(t, plain.Reranked)
	require.Equal(t, plain.Metrics, both.Metrics)
	require.Greater(t, both.Reranked.Metrics.MAPAtR, plain.Metrics.MAPAtR)
	text, _, _, err := execute(NewMetrix(), "eval", "--embeddings", file, "--rerank")
	require.NoError(t, err)
	require.Contains(t, text, "re-ranked")
}

func TestEvalEmbeddingsInAGallery(t *testing.T) {
	queries := writeEmbeddings(t, embeddingsOf(2, 1, 0, 1, 0, 0, 1), labelsOf(1, 1, 3))
	gallery := writeEmbeddings(t, embeddingsOf(2, 0.8, 0.6, 1, 0, -1, 0), labelsOf(1, 2, 1))
	e := evaluateEmbeddings(t, queries, "--gallery", gallery, "--recall", "1,2")
	require.Equal(t, []int{2, 1}, []int{e.Metrics.Queries, e.Metrics.Skipped})
	require.Equal(t, 0.0, e.Metrics.Recall[0].Value)
	require.Equal(t, 1.0, e.Metrics.Recall[1].Value)
	require.Equal(t, gallery, e.Gallery)
}

// Labels of an integer type are told apart to the last, though the labels 2^24 and 2^24 + 1 are one in float32, as which
// they are refused.
func TestEvalEmbeddingsReadsIntegersExactly(t *testing.T) {
	header := `{"embeddings":{"dtype":"F32","shape":[4,1],"data_offsets":[0,16]},"labels":{"dtype":"I64","shape":[4],"data_offsets":[16,48]}}`
	b := binary.LittleEndian.AppendUint64(nil, uint64(len(header)))
	b = append(b, header...)
	for range 4 {
		b = binary.LittleEndian.AppendUint32(b, math.Float32bits(1))
	}
	for _, l := range []uint64{16777216, 16777217, 1 << 62, 1 << 62} {
		b = binary.LittleEndian.AppendUint64(b, l)
	}
	path := filepath.Join(t.TempDir(), "set.safetensors")
	require.NoError(t, os.WriteFile(path, b, 0o644))
	e := evaluateEmbeddings(t, path)
	require.Equal(t, 3, e.Classes)
	require.Equal(t, 2, e.Metrics.Skipped, "the first two are alone")

	_, _, code, err := execute(NewMetrix(), "eval", "--embeddings", writeEmbeddings(t, embeddingsOf(1, 1, 1), labelsOf(5, 6)))
	require.Equal(t, cli.ExitUsage, code)
	require.ErrorContains(t, err, "nothing to score")

	_, _, code, err = execute(NewMetrix(), "eval", "--embeddings", writeEmbeddings(t, embeddingsOf(1, 1, 1), labelsOf(5, 16777217)))
	require.Equal(t, cli.ExitUsage, code)
	require.ErrorContains(t, err, "cannot tell whole numbers from 16777216 on apart: write them as I64")
}

// The vectors of a data set have the scores that its images have.
func TestEvalReadsWhatEmbedWrites(t *testing.T) {
	network, _ := savedNetwork(t)
	w := newWorkspace(t)
	out, _, _, err := execute(NewMetrix(), "eval", network, w.data, "--json")
	require.NoError(t, err)
	var images evalReport
	require.NoError(t, json.Unmarshal([]byte(out), &images))
	for _, extension := range []string{".npy", ".parquet"} {
		file := filepath.Join(w.dir, "v"+extension)
		_, _, _, err = execute(NewMetrix(), "embed", network, w.data, "--out", file)
		require.NoError(t, err)
		e := evaluateEmbeddings(t, file, "--recall", "1,10,100,1000")
		require.Equal(t, images.Metrics, e.Metrics)
		require.Equal(t, images.Classes, e.Classes)
		require.Greater(t, evaluateEmbeddings(t, file, "--split", "all").Classes, e.Classes)
	}
}

func TestEvalEmbeddingsRefusesWithASentence(t *testing.T) {
	x := embeddingsOf(1, 1, 1)
	nan := float32(math.NaN())
	good := writeEmbeddings(t, x, labelsOf(0, 0))
	wide := writeEmbeddings(t, embeddingsOf(2, 1, 0), labelsOf(0))
	text := filepath.Join(t.TempDir(), "notes.txt")
	require.NoError(t, os.WriteFile(text, []byte("embeddings follow by mail"), 0o644))
	for _, c := range []struct {
		args []string
		want string
	}{
		{[]string{}, "give a checkpoint and the folder of the images"},
		{[]string{"--checkpoint", "x"}, "give a checkpoint and the folder of the images"},
		{[]string{"--gallery", good}, "--gallery needs --embeddings"},
		{[]string{"--embeddings", good, "--data", "x"}, "--data has no effect"},
		{[]string{"--embeddings", good, "--geometry"}, "--geometry has no effect"},
		{[]string{"--embeddings", good, "--gallery", wide, "--nmi"}, "clusters a single set"},
		{[]string{"--embeddings", good, "--gallery", good}, "would find itself"},
		{[]string{"--embeddings", good, "--gallery", wide}, "rows of 1 values and"},
		{[]string{"--embeddings", good, "--recall", "0"}, "each K must be at least 1"},
		{[]string{"--embeddings", "nowhere"}, "nowhere is missing"},
		{[]string{"--embeddings", text}, "not a usable safetensors file"},
		{[]string{"--embeddings", writeEmbeddings(t)}, `no tensor "embeddings"`},
		{[]string{"--embeddings", writeEmbeddings(t, x)}, `no tensor "labels"; the file has 1 tensors, such as ["embeddings"]`},
		{[]string{"--embeddings", writeEmbeddings(t, x, labelsOf(1, 2, 3))}, `tensor "labels" has shape [3] for 2 rows`},
		{[]string{"--embeddings", writeEmbeddings(t, x, labelsOf(1, 1.5))}, "has the value 1.5 at place 1; it must have whole numbers"},
		{[]string{"--embeddings", writeEmbeddings(t, x, labelsOf(nan, 1))}, "has the value NaN at place 0"},
		{[]string{"--embeddings", writeEmbeddings(t, embeddingsOf(1, 1, 0), labelsOf(1, 1))}, "row 1 of \"embeddings\" is all zeros"},
		{[]string{"--embeddings", writeEmbeddings(t, embeddingsOf(1, nan, 1), labelsOf(1, 1))}, "row 0 of \"embeddings\" holds a NaN or Inf value"},
		{[]string{"--embeddings", writeEmbeddings(t, embeddingsOf(1), labelsOf())}, "has shape [0 1]; it must be N x d"},
		{[]string{"--embeddings", writeEmbeddings(t, checkpoint.Tensor{Name: "embeddings", Shape: []int{2}, Data: x.Data}, labelsOf(1, 1))}, "it must be N x d"},
	} {
		_, _, code, err := execute(NewMetrix(), append([]string{"eval"}, c.args...)...)
		require.ErrorContains(t, err, c.want)
		require.Equal(t, cli.ExitUsage, code, "%v", err)
		require.Less(t, len(usererror.Sentence(err)), 400)
	}
}
