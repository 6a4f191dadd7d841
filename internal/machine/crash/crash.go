// Package crash finds in the output of a process why it ended.
package crash

import (
	"bytes"
	"regexp"
	"strings"
	"sync"
)

var (
	// fatal matches the line with which Go or a C++ library begins to die. Stack traces and registers follow it.
	fatal = regexp.MustCompile(`^(SIG[A-Z]+: |panic: |fatal error: |terminate called )`)
	// logged matches errors in the log of XLA. The first group is F if the process aborts.
	logged = regexp.MustCompile(`^([EF])\d{4} [\d:.]+ +\d+ \S+\] (.*)`)
)

const (
	longestLine = 2000
	recent      = 3 // lines for which a logged error counts as the cause of what follows
)

// Cause is a writer for the standard error of a process, and keeps the line that best explains its end. The zero value is ready, and
// several goroutines may use it.
type Cause struct {
	mu      sync.Mutex
	partial []byte // the unfinished line
	last    string // the last line, or the cause of the crash
	// crashed says that a fatal line has been seen, so last is final. logged is the last error that XLA has logged.
	crashed bool
	logged  string
	age     int // lines since the error in logged
}

// Write implements io.Writer.
func (c *Cause) Write(b []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for line := range bytes.Lines(b) {
		c.partial = append(c.partial, line[:min(len(line), longestLine-len(c.partial))]...)
		if line[len(line)-1] == '\n' {
			c.take(strings.TrimSpace(string(c.partial)))
			c.partial = c.partial[:0]
		}
	}
	return len(b), nil
}

// take reads one whole line. It keeps the line in last, until a fatal line ends the search.
func (c *Cause) take(line string) {
	if line == "" || c.crashed {
		return
	}
	c.last, c.age = line, c.age+1
	if m := logged.FindStringSubmatch(line); m != nil {
		c.last, c.logged, c.age, c.crashed = m[2], m[2], 0, m[1] == "F"
		return
	}
	c.crashed = fatal.MatchString(line)
	if c.logged != "" && c.age <= recent {
		c.last += ", after: " + c.logged
	}
}

// String returns the first line of a crash, or else the last line, with the error that XLA logged just before it.
func (c *Cause) String() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	if rest := strings.TrimSpace(string(c.partial)); rest != "" && !c.crashed {
		return rest
	}
	return c.last
}
