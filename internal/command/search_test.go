package command

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/embeddings/serve"
)

func TestSearch(t *testing.T) {
	network, photos, index := embedded(t)
	page := filepath.Join(t.TempDir(), "similar.html")
	cat, beach := filepath.Join(photos, "cats/2.jpg"), filepath.Join(photos, "beach.jpg")
	out, _, _, err := execute(NewMetrix(), "search", network, "--index", index, "--top", "3", "--json", "--page", page, cat, beach)
	require.NoError(t, err)
	var r serve.Results
	require.NoError(t, json.Unmarshal([]byte(out), &r), out)
	require.Equal(t, 6, r.Images)
	require.Len(t, r.Results, 2)
	for i, want := range []string{"cats/2.jpg", "beach.jpg"} {
		require.Len(t, r.Results[i].Hits, 3)
		require.Equal(t, want, r.Results[i].Hits[0].Path, "an image finds itself first")
		require.InDelta(t, 1, r.Results[i].Hits[0].Similarity, 1e-5)
	}
	text, err := os.ReadFile(page)
	require.NoError(t, err)
	require.Equal(t, 2*(1+3), strings.Count(string(text), `src="data:image/jpeg;base64,`))
	require.NotContains(t, string(text), "http", "nothing is fetched from elsewhere")

	out, _, _, err = execute(NewMetrix(), "search", network, "--index", index, cat)
	require.NoError(t, err)
	require.Regexp(t, `cats/2\.jpg +1\.000 +cats`, out)
}

func TestSearchRefusesWithASentence(t *testing.T) {
	network, photos, index := embedded(t)
	w := newWorkspace(t)
	w.train(t, "--out", filepath.Join(w.dir, "run"), "--set", "train.steps=1", "--workers", "1")
	for want, args := range map[string][]string{
		"usage: metrix search":                     {network, "--index", index},
		"holds embeddings of another model":        {filepath.Join(w.dir, "run"), "--index", index, photos + "/beach.jpg"},
		"`metrix embed` makes such a file":         {network, "--index", "nowhere.npy", photos + "/beach.jpg"},
		"broken.jpg cannot be used: it is none of": {network, "--index", index, photos + "/cats/broken.jpg"},
		"no such file":                             {network, "--index", index, photos + "/nowhere.jpg"},
	} {
		_, _, code, err := execute(NewMetrix(), append([]string{"search"}, args...)...)
		require.ErrorContains(t, err, want)
		require.Equal(t, cli.ExitUsage, code, "%v", err)
	}
}
