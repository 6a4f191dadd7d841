package testenv

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

// TeamFolder returns a temporary folder that the Colleague can write too, or skips the test where this process cannot be that user.
func TeamFolder(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	if err := errors.Join(os.Chmod(filepath.Dir(dir), 0o755), os.Chmod(dir, 0o777)); err != nil {
		t.Fatal(err)
	}
	AsColleague(t, func() {
		if _, err := os.ReadDir(dir); err != nil {
			t.Skipf("a test with two users needs a TMPDIR that both can enter: %v", err)
		}
	})
	return dir
}

// AsColleague calls do while the whole process runs as the Colleague. It skips the test if the process may not change its user.
// The test must not be parallel.
func AsColleague(t *testing.T, do func()) {
	t.Helper()
	if err := syscall.Setresuid(Colleague, Colleague, 0); err != nil {
		t.Skipf("a test with two users needs root: %v", err)
	}
	defer func() {
		if err := syscall.Setresuid(0, 0, 0); err != nil {
			t.Errorf("becoming root again: %v", err)
		}
	}()
	do()
}
