// Package idletime measures for how long a process has had nothing to compute. A process that waits for a core is not idle.
package idletime

import (
	"io/fs"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/metrixml/metrix/internal/numeric/processors"
)

// Clock is a reading of a process's times. Without Linux's /proc, all of its time counts as idle.
type Clock struct {
	at        time.Time
	wanted    time.Duration // time in which the threads ran or waited for a core, summed over the threads
	throttled time.Duration // time in which the cgroup had used up its quota
}

// Now reads the times of this process.
func Now() Clock { return read(os.DirFS("/"), time.Now()) }

// read reads the times from /proc and /sys in the file system root.
func read(root fs.FS, now time.Time) Clock {
	c := Clock{at: now}
	threads, _ := fs.Glob(root, "proc/self/task/*/schedstat") // the pattern is valid
	for _, thread := range threads {
		text, _ := fs.ReadFile(root, thread) // the thread may have ended
		fields := strings.Fields(string(text))
		// The first two fields of schedstat are the time on a core, and the time spent waiting for one.
		for _, nanoseconds := range fields[:min(2, len(fields))] {
			c.wanted += count(nanoseconds)
		}
	}
	// Version 2 of cgroups counts microseconds, and version 1 nanoseconds. The other version's file is missing, and adds 0.
	c.throttled = counter(root, "sys/fs/cgroup/cpu.stat", "throttled_usec") * time.Microsecond
	c.throttled += counter(root, "sys/fs/cgroup/cpu/cpu.stat", "throttled_time")
	return c
}

// counter returns the number behind a key in a file of a container's cgroup, or 0. It takes the number as nanoseconds, so the
// caller must scale any other unit.
func counter(root fs.FS, file, key string) time.Duration {
	text, _ := fs.ReadFile(root, file) // each version of cgroups has only one of the files
	for line := range strings.Lines(string(text)) {
		if number, found := strings.CutPrefix(line, key+" "); found {
			return count(number)
		}
	}
	return 0
}

// count parses a number of nanoseconds.
func count(text string) time.Duration {
	n, _ := strconv.ParseUint(strings.TrimSpace(text), 10, 62) // an invalid number counts as 0
	return time.Duration(n)
}

// Since returns how long the cores that the process may use were idle since an earlier reading, on average.
func (c Clock) Since(earlier Clock) time.Duration { return c.since(earlier, processors.Cores()) }

// since subtracts from the elapsed time how long an average core was wanted, or how long the cgroup was throttled if that is longer.
func (c Clock) since(earlier Clock, cores int) time.Duration {
	wanted := max(0, c.wanted-earlier.wanted) / time.Duration(cores)
	throttled := c.throttled - earlier.throttled
	return max(0, c.at.Sub(earlier.at)-max(wanted, throttled))
}
