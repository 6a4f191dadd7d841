package idletime

import (
	"os"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/testenv"
)

func TestMain(m *testing.M) { os.Exit(testenv.Run(m)) }

// idleInASecond is the idle time of two cores, in a second after which the counters have some values.
func idleInASecond(schedstat, cpuStat string) time.Duration {
	root := fstest.MapFS{"proc/self/task/1/schedstat": {Data: []byte(schedstat)}, "sys/fs/cgroup/cpu.stat": {Data: []byte(cpuStat)}}
	return read(root, time.Unix(1, 0)).since(Clock{at: time.Unix(0, 0)}, 2)
}

func TestWaitingForACoreIsNotIdle(t *testing.T) {
	require.Equal(t, 900*time.Millisecond, idleInASecond("200000000 0 7\n", ""))
	require.Equal(t, 100*time.Millisecond, idleInASecond("200000000 1600000000 7\n", ""))
	require.Equal(t, 150*time.Millisecond, idleInASecond("150000000 0 7\n", "nr_throttled 9\nthrottled_usec 850000\n"))
}

func FuzzCounters(f *testing.F) {
	f.Add("1 2 3\n", "throttled_usec 4\n")
	f.Fuzz(func(t *testing.T, schedstat, cpuStat string) {
		idle := idleInASecond(schedstat, cpuStat)
		require.True(t, 0 <= idle && idle <= time.Second, idle)
	})
}
