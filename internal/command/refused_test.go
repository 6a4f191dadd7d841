package command

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/cli"
)

// A wrong bucket or key ends a new run at once. In one that has begun, the keys have ended, and a worker may try again.
func TestWrongBucketsAndKeys(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		code, status := "InvalidAccessKeyId", http.StatusForbidden
		if strings.HasPrefix(r.URL.Path, "/missing") {
			code, status = "NoSuchBucket", http.StatusNotFound
		}
		w.WriteHeader(status)
		_, _ = fmt.Fprintf(w, "<Error><Code>%s</Code><Message>no</Message></Error>", code)
	}))
	defer server.Close()
	t.Setenv("AWS_ENDPOINT_URL", server.URL)
	t.Setenv("AWS_ACCESS_KEY_ID", "key")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
	w := newWorkspace(t)
	c, flags := startByHand(t, w, 1), []string{"--set", "train.steps=100000", "--min-workers", "1"}
	ends := func(name, out string, args ...string) int {
		cmd := c.worker(name, out, append(args, flags...)...)
		var failed *exec.ExitError
		require.ErrorAs(t, cmd.Wait(), &failed)
		return failed.ExitCode()
	}
	require.Equal(t, cli.ExitUsage, ends("key", "s3://bucket/run"))
	require.Equal(t, cli.ExitUsage, ends("bucket", "s3://missing/run"))
	require.Equal(t, cli.ExitUsage, ends("images", filepath.Join(w.dir, "run"), "--data", "s3://bucket/pack"))
	flags = append(flags, "--set", "seed=5") // another recipe can have the name, as nobody has trained that run
	c.worker("trains", filepath.Join(w.dir, "run"), flags...)
	waitForStep(t, filepath.Join(w.dir, "run"), 1)
	require.Equal(t, cli.ExitFailure, ends("later", "s3://bucket/run"))
	require.Equal(t, cli.ExitUsage, ends("other", filepath.Join(w.dir, "run"), "--set", "optimizer.lr=0.5"), "it is taken now")
}
