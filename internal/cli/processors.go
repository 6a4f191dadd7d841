package cli

import (
	"os"
	"runtime"
)

// SpareProcessor gives Go's scheduler one processor more than the threads that compute, until restore is called. Without an idle
// processor, the scheduler wakes another thread for each call of a C kernel, which interrupts those that compute.
// A GOMAXPROCS in the environment takes precedence.
func SpareProcessor(threads int) (restore func()) {
	if os.Getenv("GOMAXPROCS") != "" || threads != runtime.GOMAXPROCS(0) {
		return func() {}
	}
	runtime.GOMAXPROCS(threads + 1)
	return runtime.SetDefaultGOMAXPROCS
}
