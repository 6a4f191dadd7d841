//go:build linux

// Package virtual runs parallel loops on one thread, times each task by that thread's CPU clock, and schedules the tasks on cores that
// the machine need not have. It ignores memory bandwidth and wake-ups, so its times are lower bounds.
package virtual

import (
	"fmt"
	"path"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"

	"golang.org/x/sys/unix"
)

// Cost is the time of some work, in seconds.
type Cost struct {
	CPU     float64 // CPU time of all cores together
	Elapsed float64 // elapsed time on the virtual cores
}

// Profile is the cost of a measured function and of its outermost loops. The key of a loop is its call site and its number of tasks.
type Profile struct {
	Cost
	Loops map[string]Cost

	thread int     // ID of the thread that is measured
	depth  int     // number of loops in progress, which are nested in each other
	saved  float64 // seconds that the virtual cores have saved in the finished loops
}

// active is the measurement in progress. For has no argument that could carry it.
var active atomic.Pointer[Profile]

// clock returns the time of a CPU clock, in seconds.
func clock(id int32) float64 {
	var t unix.Timespec
	_ = unix.ClockGettime(id, &t) // Linux has both CPU clocks.
	return float64(t.Nano()) / 1e9
}

// Measure profiles a function. The work of other goroutines is taken to spread evenly over the cores.
func Measure(cores int, work func() error) (*Profile, error) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	p := &Profile{Loops: map[string]Cost{}, thread: unix.Gettid()}
	active.Store(p)
	defer active.Store(nil)
	processBegan := clock(unix.CLOCK_PROCESS_CPUTIME_ID)
	began := p.now()
	err := work()
	p.Elapsed = p.now() - began
	p.CPU = clock(unix.CLOCK_PROCESS_CPUTIME_ID) - processBegan
	// This thread's CPU time is p.Elapsed + p.saved, and the rest is that of other goroutines.
	others := p.CPU - p.Elapsed - p.saved
	p.Elapsed += others / float64(cores)
	return p, err
}

// now is the time on the virtual cores: this thread's CPU time, less what they have saved. So it jumps back at the end of a loop.
func (p *Profile) now() float64 { return clock(unix.CLOCK_THREAD_CPUTIME_ID) - p.saved }

// For stands in for parallel.For. Each task goes to the core that is free first.
func For(threads, n int, work func(thread, i int)) {
	p := active.Load()
	if p == nil || p.thread != unix.Gettid() { // This loop is not measured, and just runs.
		for i := range n {
			work(i%max(threads, 1), i)
		}
		return
	}
	began, savedBefore := p.now(), p.saved
	busy := make([]float64, max(min(threads, n), 1)) // the seconds of each virtual core's tasks
	p.depth++
	for i := range n {
		core := slices.Index(busy, slices.Min(busy))
		before := p.now()
		work(core, i)
		busy[core] += p.now() - before
	}
	p.depth--
	elapsed := slices.Max(busy) // The loop ends with its busiest core.
	if p.depth == 0 {           // Only the outermost loops are listed.
		name := fmt.Sprintf("%s, %d tasks", callSite(), n)
		// now leaves out what nested loops have saved, so that is added again.
		cpu := p.now() - began + p.saved - savedBefore
		sum := p.Loops[name]
		p.Loops[name] = Cost{sum.CPU + cpu, sum.Elapsed + elapsed}
	}
	// The tasks ran one after the other. The virtual cores save all of that time but elapsed.
	p.saved += p.now() - began - elapsed
}

// callSite returns the file and line of the nearest caller of For that is not just a wrapper of it.
func callSite() string {
	const callerOfFor, maxFrames = 2, 8 // in stack frames above callSite
	for up := callerOfFor; up < maxFrames; up++ {
		_, file, line, _ := runtime.Caller(up)
		if !strings.Contains(file, "/parallel/") && !strings.HasSuffix(file, "onednn/worker.go") {
			return fmt.Sprintf("%s/%s:%d", path.Base(path.Dir(file)), path.Base(file), line)
		}
	}
	return "unknown"
}
