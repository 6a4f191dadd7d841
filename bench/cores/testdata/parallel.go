// Package parallel takes its loops from package virtual, in builds with overlay.json.
package parallel

import "github.com/metrixml/metrix/bench/cores/virtual"

// For is virtual.For.
func For(threads, n int, work func(thread, i int)) { virtual.For(threads, n, work) }
