package progress

import "sync/atomic"

var advances atomic.Int64

// Advance records that some work of this process has made progress. Phases call it themselves, whether or not they are shown.
func Advance() { advances.Add(1) }

// Advances is the number of calls of Advance. It does not rise while the process hangs.
func Advances() int64 { return advances.Load() }

// advanceBy calls Advance unless done is 0, because a phase that hangs can go on reporting 0.
func advanceBy(done int) {
	if done > 0 {
		Advance()
	}
}
