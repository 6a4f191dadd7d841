// Package parallel divides work among goroutines.
package parallel

import (
	"sync"
	"sync/atomic"
)

// For calls work(thread, i) for every i in [0, n), on up to threads goroutines, and returns when all calls
// have returned. The calls begin in the order of i; which goroutine gets which i is not fixed.
// thread is the number of the calling goroutine, from 0, so work can use it to index scratch memory.
func For(threads, n int, work func(thread, i int)) {
	threads = min(threads, n)
	if threads <= 1 {
		for i := range n {
			work(0, i)
		}
		return
	}
	var next atomic.Int64
	var all sync.WaitGroup
	for t := range threads {
		all.Go(func() {
			for i := int(next.Add(1)) - 1; i < n; i = int(next.Add(1)) - 1 {
				work(t, i)
			}
		})
	}
	all.Wait()
}
