// Package processors counts the cores that a process may use, and can give Go's scheduler one processor more.
package processors

import (
	"os"
	"runtime"
	"sync"
)

var (
	mutex sync.Mutex
	spare int // processors that Spare has added: 0 or 1
)

// Cores returns the number of cores that the process may use. Unlike runtime.GOMAXPROCS, it does not count the spare processor.
func Cores() int {
	mutex.Lock()
	defer mutex.Unlock()
	return max(1, runtime.GOMAXPROCS(0)-spare)
}

// Spare gives Go's scheduler one processor more than the threads that compute, until restore is called. Without an idle
// processor, the scheduler wakes another thread for each call of a C kernel, which interrupts those that compute.
// A GOMAXPROCS in the environment takes precedence. Once it has added one, the runtime no longer follows changes of the process's cores.
func Spare(threads int) (restore func()) {
	mutex.Lock()
	defer mutex.Unlock()
	if os.Getenv("GOMAXPROCS") != "" || spare > 0 || threads != runtime.GOMAXPROCS(0) {
		return func() {}
	}
	runtime.GOMAXPROCS(threads + 1)
	spare = 1
	return func() {
		mutex.Lock()
		defer mutex.Unlock()
		runtime.GOMAXPROCS(threads)
		spare = 0
	}
}
