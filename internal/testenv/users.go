package testenv

import (
	"os"
	"testing"
)

// Colleague is the user id and the group id of a second user in tests. It needs no account.
const Colleague = 47101

// Give makes the Colleague the owner of files. It skips the test if this process may not do that.
func Give(t *testing.T, paths ...string) {
	t.Helper()
	for _, path := range paths {
		if err := os.Lchown(path, Colleague, Colleague); err != nil {
			t.Skipf("a test with two users needs root: %v", err)
		}
	}
}

// SharedFolder returns a temporary folder in which all users can make files, as in /tmp.
func SharedFolder(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	if err := os.Chmod(dir, 0o777|os.ModeSticky); err != nil {
		t.Fatal(err)
	}
	return dir
}
