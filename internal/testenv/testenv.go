// Package testenv gives the tests of all packages the same environment on any machine, and marks the tests that -short leaves out.
//
// Tests get only the environment variables of an allow list, an empty home, a cache apart from the user's, a TMPDIR without symbolic
// links, and the umask 022. They find neither the user's kubectl nor an installed metrix, and HTTPS reaches only the loopback.
package testenv

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"go.uber.org/goleak"
)

// envIsolated is the variable that tells a test binary that a test has started it. The binary then keeps the variables of that test.
const envIsolated = "METRIX_TEST_ISOLATED"

// shell is the environment with which the process began.
var shell = os.Environ()

// Run runs a package's tests in the isolated environment, and returns the exit code. Every TestMain calls it or RunWithoutLeaks.
func Run(m *testing.M) int {
	if os.Getenv(envIsolated) != "" {
		return m.Run()
	}
	home, err := os.MkdirTemp("", "metrix-home")
	if err != nil {
		return fail(err)
	}
	defer os.RemoveAll(home)
	if err := isolate(home); err != nil {
		return fail(err)
	}
	return m.Run()
}

// RunWithoutLeaks is like Run, but also fails if the tests leave a goroutine behind.
func RunWithoutLeaks(m *testing.M) int {
	if code := Run(m); code != 0 {
		return code
	}
	if err := goleak.Find(); err != nil {
		return fail(err)
	}
	return 0
}

// Tool prepares a command with the user's own environment. It is for go and python3, which need their settings and caches.
func Tool(name string, args ...string) *exec.Cmd {
	cmd := exec.Command(name, args...)
	cmd.Env = slices.Clone(shell)
	return cmd
}

func fail(err error) int {
	fmt.Fprintln(os.Stderr, "testenv:", err)
	return 1
}

// isolate changes the environment of this process. home is an empty folder in TMPDIR.
func isolate(home string) error {
	resetUmask()
	home, err := filepath.Abs(home)
	if err != nil {
		return err
	}
	home, err = filepath.EvalSymlinks(home)
	if err != nil {
		return err
	}
	programs := filepath.Join(home, "bin")
	if err := hidePrograms(programs); err != nil {
		return err
	}
	return replaceVariables(map[string]string{
		envIsolated:                 "yes",
		"HOME":                      home,
		"TMPDIR":                    filepath.Dir(home),
		"XDG_CACHE_HOME":            cache(home),
		"PATH":                      programs + string(os.PathListSeparator) + os.Getenv("PATH"),
		"HTTPS_PROXY":               "http://127.0.0.1:0", // nothing can listen there, and Go uses no proxy for the loopback
		"AWS_EC2_METADATA_DISABLED": "true",
	})
}

// hidePrograms writes stubs of kubectl and metrix to a folder for the start of PATH. The kubectl stub answers like a kubectl without
// a configuration. The metrix stub has no libraries beside it, whereas an installed metrix has libraries of another version, or for GPUs.
func hidePrograms(folder string) error {
	if err := os.Mkdir(folder, 0o755); err != nil {
		return err
	}
	for name, message := range map[string]string{"kubectl": "current-context is not set", "metrix": "tests do not run the installed metrix"} {
		script := fmt.Appendf(nil, "#!/bin/sh\necho 'error: %s' >&2\nexit 1\n", message)
		if err := os.WriteFile(filepath.Join(folder, name), script, 0o755); err != nil {
			return err
		}
	}
	return nil
}

// cache returns a folder that all packages share, so that the oneDNN shim and XLA's programs are compiled once. If the user's cache
// cannot be written, the folder is in home.
func cache(home string) string {
	base, err := os.UserCacheDir()
	shared := filepath.Join(base, "metrix-tests")
	if err != nil || os.MkdirAll(shared, 0o755) != nil {
		return filepath.Join(home, ".cache")
	}
	return shared
}
