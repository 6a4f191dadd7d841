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

// browserTimeout is the time after which a browser that hangs is killed.
const browserTimeout = 5 * time.Minute

// command starts a browser with a profile of its own. It reaches no host but 127.0.0.1.
func (b Browser) command(ctx context.Context, t *testing.T, more ...string) *exec.Cmd {
	args := []string{
		"--headless=new", "--disable-gpu", "--no-first-run", "--user-data-dir=" + t.TempDir(),
		"--disable-background-networking", "--disable-component-update", "--disable-sync", "--disable-quic",
		"--no-proxy-server", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
		"--no-sandbox", // The sandbox refuses root, and needs user namespaces. The pages are the tests' own.
	}
	cmd := exec.CommandContext(ctx, string(b), append(args, more...)...)
	cmd.Stderr = new(strings.Builder) // Wait then also waits for the browser's child processes, which write to the profile.
	cmd.WaitDelay = time.Minute
	return cmd
}

// Open returns the HTML of a page after its scripts have run for a simulated time.
func (b Browser) Open(t *testing.T, url string, simulated time.Duration) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), browserTimeout)
	defer cancel()
	cmd := b.command(ctx, t, fmt.Sprint("--virtual-time-budget=", simulated.Milliseconds()), "--dump-dom", url)
	page, err := cmd.Output()
	require.NoError(t, err, "%s", cmd.Stderr)
	return string(page)
}
