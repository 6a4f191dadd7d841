// Package crash finds in the output of a process why it ended.
package crash

import (
	"bytes"
	"regexp"
	"strings"
	"sync"
)

var (
	// fatalLine matches the line with which Go or a C++ library begins to die. Stack traces and registers follow it.
	fatalLine = regexp.MustCompile(`^(SIG[A-Z]+: |panic: |fatal error: |terminate called )`)
	// xlaErrorLine matches errors in the log of XLA. The first group is F if the process aborts.
	xlaErrorLine = regexp.MustCompile(`^([EF])\d{4} [\d:.]+ +\d+ \S+\] (.*)`)
)

const (
	longestLine = 2000
	causeLines  = 3 // lines for which a logged error counts as the cause of what follows
)

// Cause is a writer for the standard error of a process, and keeps the line that best explains its end. The zero value is ready, and
// several goroutines may use it.
type Cause struct {
	mu      sync.Mutex
	partial []byte // the unfinished line
	last    string // the last line, or the cause of the crash
	crashed bool   // a fatal line has been seen, so last is final

	xlaError      string // the last error that XLA has logged
	linesSinceXLA int    // lines since that error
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
	c.last = line
	c.linesSinceXLA++
	if m := xlaErrorLine.FindStringSubmatch(line); m != nil {
		severity, message := m[1], m[2]
		c.last = message
		c.xlaError = message
		c.linesSinceXLA = 0
		c.crashed = severity == "F"
		return
	}
	c.crashed = fatalLine.MatchString(line)
	if c.xlaError != "" && c.linesSinceXLA <= causeLines {
		c.last += ", after: " + c.xlaError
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
