package testenv

import "testing"

const skippedAsLong = "long; METRIX_TEST_ALL=yes make test runs it"

// Long skips a test under -short. CI runs it without the race detector.
func Long(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skip(skippedAsLong)
	}
}

// LongConcurrent is Long for a test of goroutines that no short test starts. CI runs it with the race detector, at several times the cost.
func LongConcurrent(t testing.TB) {
	t.Helper()
	if testing.Short() && !UnderRace {
		t.Skip(skippedAsLong)
	}
}
