package natsd

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync"
)

// leastGarbage is how many bytes a process with a server may allocate between two collections, however small its heap is.
const leastGarbage = 32 << 20

// Go's defaults.
const (
	defaultPercent = 100
	leastHeap      = 4 << 20 // a smaller heap is paced as if it had this size
)

// pacer keeps collections leastGarbage apart. The server allocates every frame anew and keeps almost nothing. With a percentage that
// suits a worker's large heap, every second frame would start a collection, which also empties the server's pools of buffers.
//
// The pacer adjusts the percentage after each collection, so a heap that grows returns to the process's own setting. Unlike a ballast,
// that takes no address space, and nothing of GOMEMLIMIT.
type pacer struct {
	mu      sync.Mutex
	percent int // the GC percentage that the process itself had set
	stopped bool
}

// pace starts a pacer. The pacer does nothing if the user has set GOGC, or if the process has not lowered the GC percentage.
func pace() *pacer {
	p := &pacer{percent: readMetric("/gc/gogc:percent")}
	isLowered := 0 <= p.percent && p.percent < defaultPercent // A collector that is off has a negative percentage.
	p.stopped = os.Getenv("GOGC") != "" || !isLowered
	p.adjust()
	return p
}

// adjust sets the percentage for the present heap, and runs again after the next collection.
func (p *pacer) adjust() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.stopped {
		return
	}
	if readMetric("/gc/gogc:percent") >= 0 { // otherwise bulk.Make has paused the collector
		used := readMetric("/gc/heap/live:bytes") + readMetric("/gc/scan/stack:bytes") + readMetric("/gc/scan/globals:bytes")
		// A collection starts when the heap has grown by the percentage of used.
		onePercent := max(used, leastHeap) / 100
		debug.SetGCPercent(max(p.percent, leastGarbage/onePercent))
	}
	// The new object is garbage at once, so the next collection runs its cleanup. It holds a pointer, because a tiny object without one
	// may share its memory with others, which would delay the cleanup.
	runtime.AddCleanup(new(*byte), (*pacer).adjust, p)
}

// stop restores the process's own percentage.
func (p *pacer) stop() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.stopped {
		debug.SetGCPercent(p.percent)
	}
	p.stopped = true
}

// readMetric returns a metric of the runtime. The percentage of a collector that is off is -1.
func readMetric(name string) int {
	sample := []metrics.Sample{{Name: name}}
	metrics.Read(sample)
	return int(sample[0].Value.Uint64())
}
