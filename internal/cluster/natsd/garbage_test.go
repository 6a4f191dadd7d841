package natsd

import (
	"runtime"
	"runtime/debug"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const ownPercent = 25

func percent() int { return readMetric("/gc/gogc:percent") }

// startWith starts a server in a process with a percentage of its own.
func startWith(t *testing.T, gogc string, own int) *Server {
	t.Setenv("GOGC", gogc)
	before := debug.SetGCPercent(own)
	t.Cleanup(func() { debug.SetGCPercent(before) })
	runtime.GC()
	s, err := Start(Options{})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, s.Close()) })
	return s
}

// collectUntil waits for the pacer, which runs some time after a collection.
func collectUntil(t *testing.T, paced func() bool) {
	require.Eventually(t, func() bool {
		runtime.GC()
		return paced()
	}, time.Minute, time.Millisecond)
}

func TestOnlyASmallHeapIsCollectedLessOften(t *testing.T) {
	s := startWith(t, "", ownPercent)
	garbage := readMetric("/gc/heap/goal:bytes") - readMetric("/gc/heap/live:bytes")
	require.InEpsilon(t, leastGarbage, garbage, 0.25)

	large := make([]byte, 100/ownPercent*leastGarbage)
	collectUntil(t, func() bool { return percent() == ownPercent })
	runtime.KeepAlive(large)
	collectUntil(t, func() bool { return percent() > defaultPercent })

	require.NoError(t, s.Close())
	require.Equal(t, ownPercent, percent())
}

func TestOtherSettingsOfTheCollectorStay(t *testing.T) {
	for name, c := range map[string]struct {
		gogc string
		own  int
	}{"GOGC": {"25", 25}, "Go's default": {"", defaultPercent}, "off": {"", -1}} {
		t.Run(name, func(t *testing.T) {
			startWith(t, c.gogc, c.own)
			require.Equal(t, c.own, percent())
		})
	}
}
