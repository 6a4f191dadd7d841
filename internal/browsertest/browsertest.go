// Package browsertest lets tests open a page in the Chromium that METRIX_BROWSER names. CI sets it, so a missing browser fails there.
package browsertest

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// Browser is the path of a Chromium.
type Browser string

// Find returns the browser. It skips the test if none is named, and fails it if the named one is missing.
func Find(t *testing.T) Browser {
	t.Helper()
	name := os.Getenv("METRIX_BROWSER")
	if name == "" {
		t.Skip("set METRIX_BROWSER to a chromium to open the page in it")
	}
	path, err := exec.LookPath(name)
	require.NoError(t, err, "install Chromium, or name another in METRIX_BROWSER")
	return Browser(path)
}

// Open returns the HTML of a page after its scripts have run for a simulated time. The browser reaches no host but 127.0.0.1.
func (b Browser) Open(t *testing.T, url string, simulated time.Duration) string {
	t.Helper()
	args := []string{
		"--headless=new", "--disable-gpu", "--no-first-run", "--user-data-dir=" + t.TempDir(),
		"--disable-background-networking", "--disable-component-update", "--disable-sync", "--disable-quic",
		"--no-proxy-server", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
		fmt.Sprint("--virtual-time-budget=", simulated.Milliseconds()), "--dump-dom",
		"--no-sandbox", // it refuses root, and needs user namespaces; the pages are the tests' own
	}
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	var said strings.Builder
	cmd := exec.CommandContext(ctx, string(b), append(args, url)...)
	cmd.Stderr = &said
	cmd.WaitDelay = time.Minute
	page, err := cmd.Output()
	require.NoError(t, err, said.String())
	return string(page)
}
