package progress

import "sync/atomic"

var advances atomic.Int64

// Advance counts that some work of this process has advanced. Phases call it themselves, whether or not they are shown.
func Advance() { advances.Add(1) }

// Advances is the number of calls of Advance. It does not rise while the process hangs.
func Advances() int64 { return advances.Load() }

// advanceBy ignores a count of nothing, which a phase that hangs can go on sending.
func advanceBy(done int) {
	if done > 0 {
		Advance()
	}
}
