// Package longtest lets a test leave its slow parts to CI, while make test runs the rest. scripts/long-tests.txt lists whole tests.
package longtest

import (
	"os"
	"testing"
)

// Skipped reports whether slow parts are left out. Only make test sets the variable, so a plain go test runs them.
func Skipped() bool { return os.Getenv("METRIX_TEST_QUICK") != "" }

// Skip skips a slow subtest if slow parts are left out.
func Skip(t testing.TB) {
	t.Helper()
	if Skipped() {
		t.Skip("slow; METRIX_TEST_ALL=yes runs it")
	}
}
