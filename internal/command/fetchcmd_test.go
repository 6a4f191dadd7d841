package command

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/bucket/buckettest"
)

// storedRun puts the released run into a store as workers of a cluster leave it, with its twin, and returns its address.
func storedRun(t *testing.T) string {
	t.Helper()
	address, from := buckettest.Folder(t)+"/runs/vases", filepath.Join("testdata", "4c8ddad", "run")
	f, err := bucket.Open(t.Context(), address)
	require.NoError(t, err)
	for _, file := range []string{"steps.jsonl", "result.json", "neighbours.json", "checkpoints/step-00000020/manifest.json",
		"checkpoints/step-00000020/model.safetensors", "checkpoints/step-00000020/optimizer.safetensors"} {
		for _, folder := range []string{"", "plain/"} {
			require.NoError(t, f.Put(t.Context(), folder+file, filepath.Join(from, file)))
		}
	}
	require.NoError(t, f.Close())
	return address
}

// A whole run comes home, with what only a run of this machine has, and again under another name.
func TestFetchBringsARunHome(t *testing.T) {
	address := storedRun(t)
	t.Chdir(t.TempDir())
	for _, folder := range []string{"runs/vases", "runs/vases-2"} {
		text, _, _, err := execute(NewMetrix(), "fetch", address)
		require.NoError(t, err)
		require.Equal(t, "report      "+folder+"/report.html\n", text)
		page, err := os.ReadFile(filepath.Join(folder, "report.html"))
		require.NoError(t, err)
		require.Equal(t, 2, strings.Count(string(page), `<h3>Details <span class="soft small">proxy_anchor, with Metrix`), "the run and its twin")
		require.FileExists(t, filepath.Join(folder, "recipe.yaml"))
		require.FileExists(t, filepath.Join(folder, "plain", "result.json"))
		_, err = openNetwork(t.Context(), folder)
		require.NoError(t, err)
	}
	entries, err := os.ReadDir("runs")
	require.NoError(t, err)
	require.Len(t, entries, 2, "nothing else is left")
}

// Where something is missing, no folder appears.
func TestFetchBringsAllOrNothing(t *testing.T) {
	address := storedRun(t)
	f, err := bucket.Open(t.Context(), address)
	require.NoError(t, err)
	require.NoError(t, f.Delete(t.Context(), "checkpoints/step-00000020/model.safetensors"))
	require.NoError(t, f.Close())
	t.Chdir(t.TempDir())
	require.NoError(t, os.MkdirAll("full/run", 0o755))
	for _, c := range []struct {
		args []string
		want string
		code int
	}{
		{[]string{address, "new"}, "model.safetensors", cli.ExitFailure},
		{[]string{address + "/nothing", "new"}, "holds no run", cli.ExitUsage},
		{[]string{address, "full"}, "the folder full is not empty; name another", cli.ExitUsage},
		{[]string{"runs/vases"}, "write it like s3://BUCKET/runs/NAME", cli.ExitUsage},
	} {
		_, _, code, err := execute(NewMetrix(), append([]string{"fetch"}, c.args...)...)
		require.ErrorContains(t, err, c.want)
		require.Equal(t, c.code, code, err)
		require.NoFileExists(t, "new")
		require.NotContains(t, err.Error(), ".fetching-")
	}
}
