package testenv

import (
	"fmt"
	"os"
	"strconv"
	"testing"
)

// FirstSeed returns the first seed of a randomised test: 0, or METRIX_CHAOS_FIRST_SEED, which make chaos draws anew each time.
func FirstSeed(t testing.TB) uint64 {
	t.Helper()
	return number(t, "METRIX_CHAOS_FIRST_SEED", 0)
}

// Seeds runs a subtest for each seed, from FirstSeed on. The number of seeds is of100. If METRIX_CHAOS_SEEDS is set, it is of100
// percent of that value instead.
func Seeds(t *testing.T, of100 int, test func(t *testing.T, seed uint64)) {
	t.Helper()
	first := FirstSeed(t)
	count := number(t, "METRIX_CHAOS_SEEDS", 100) * uint64(of100) / 100
	for i := range max(1, count) {
		t.Run(fmt.Sprint("seed=", first+i), func(t *testing.T) { test(t, first+i) })
	}
}

func number(t testing.TB, variable string, otherwise uint64) uint64 {
	t.Helper()
	text := os.Getenv(variable)
	if text == "" {
		return otherwise
	}
	n, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		t.Fatalf("%s is %q, but must be a whole number from 0", variable, text)
	}
	return n
}
