package selfcheck

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/results/rundir"
)

const (
	// keptLines is how many lines the report has of each end of a log.
	keptLines = 20
	// longestLine bounds the bytes of a line in the report. A line is cut after it was anonymised, so that no part of a name stays.
	longestLine = 500
	// longestRawLine bounds what is read of a line.
	longestRawLine = 1 << 14
)

// Log is the first and the last lines of one.
type Log struct {
	Name  string   `json:"name"`
	Lines []string `json:"lines"`
}

// excerpt keeps the first and the last of some lines.
type excerpt struct {
	first, last []string
	omitted     int
}

func (e *excerpt) add(line string) {
	switch {
	case len(e.first) < keptLines:
		e.first = append(e.first, line)
	case len(e.last) < keptLines:
		e.last = append(e.last, line)
	default:
		e.last = append(e.last[1:], line)
		e.omitted++
	}
}

// anonymous returns the lines for the report.
func (e *excerpt) anonymous(names []string) (lines []string) {
	all := slices.Clone(e.first)
	if e.omitted > 0 {
		all = append(all, fmt.Sprintf("(%d lines are left out)", e.omitted))
	}
	for _, line := range append(all, e.last...) {
		line = anonymous(line, names)
		lines = append(lines, strings.ToValidUTF8(line[:min(len(line), longestLine)], ""))
	}
	return lines
}

var (
	// ofXLA matches a line of XLA's log, which is mixed into that of its process.
	ofXLA = regexp.MustCompile(`\b[IWEF]\d{4} [\d:.]+ +\d+ \S+\] `)
	// ofDriver matches the name of an error of NVIDIA's driver.
	ofDriver = regexp.MustCompile(`CUDA_ERROR_[A-Z_]+`)
)

// evidence is what the processes of one command have logged.
type evidence struct {
	xla         excerpt
	processes   []*processLog
	driverError string // the first
}

// processLog is a writer for the log of one process. XLA's lines go to the excerpt that all processes share.
type processLog struct {
	excerpt
	of      *evidence
	name    string
	partial []byte
}

// writer adds a process. Only one of the writers may be used at a time.
func (e *evidence) writer(name string) *processLog {
	p := &processLog{of: e, name: name}
	e.processes = append(e.processes, p)
	return p
}

// Write implements io.Writer.
func (p *processLog) Write(b []byte) (int, error) {
	for part := range bytes.Lines(b) {
		p.partial = append(p.partial, part[:min(len(part), longestRawLine-len(p.partial))]...)
		if part[len(part)-1] == '\n' {
			p.flush()
		}
	}
	return len(b), nil
}

// flush takes the line in progress.
func (p *processLog) flush() {
	line := strings.TrimSpace(string(p.partial))
	p.partial = p.partial[:0]
	p.of.driverError = cmp.Or(p.of.driverError, ofDriver.FindString(line))
	switch {
	case line == "":
	case ofXLA.MatchString(line):
		p.of.xla.add(line)
	default:
		p.add(line)
	}
}

// addWorkers adds the logs of a run's workers. One that cannot be read is left out.
func (e *evidence) addWorkers(out string) {
	for _, path := range workerLogs(out) {
		file, err := os.Open(path)
		if err != nil {
			continue
		}
		p := e.writer(filepath.Base(path))
		_, _ = io.Copy(p, file)
		p.flush()
		_ = file.Close()
	}
}

// workerLogs lists their files.
func workerLogs(out string) (paths []string) {
	entries, _ := os.ReadDir(rundir.Logs(out)) // a run may fail before it has any
	for _, entry := range entries {
		if strings.HasPrefix(entry.Name(), "worker-") {
			paths = append(paths, filepath.Join(rundir.Logs(out), entry.Name()))
		}
	}
	return paths
}

// logs returns those for the report.
func (e *evidence) logs(names []string) (logs []Log) {
	if lines := e.xla.anonymous(names); lines != nil {
		logs = append(logs, Log{"XLA", lines})
	}
	for _, p := range e.processes {
		if lines := p.anonymous(names); lines != nil {
			logs = append(logs, Log{p.name, lines})
		}
	}
	return logs
}

// readLogs returns all that the workers of the run with a name have logged.
func (c *checker) readLogs(name string) (logs []byte, err error) {
	for _, path := range workerLogs(filepath.Join(c.dir, name)) {
		log, err := os.ReadFile(path)
		if err != nil {
			return nil, err
		}
		logs = append(logs, log...)
	}
	return logs, nil
}

// findEvent returns the first event with a code that a supervisor has kept in a worker's log.
func findEvent(log []byte, code event.Code) (_ event.Event, found bool) {
	for line := range strings.Lines(string(log)) {
		if e := event.Parse(line); e.Code == code {
			return e, true
		}
	}
	return event.Event{}, false
}

// logged returns the message of the first event with a code in a worker's log, or is empty. The worker's own logger quotes its messages,
// and the default one, which engines use, does not.
func logged(log []byte, code event.Code) string {
	record := regexp.MustCompile(`(?m)(?: msg=(".*")|^\S+ \S+ WARN (.*)) event=` + string(code) + `$`).FindSubmatch(log)
	if record == nil {
		return ""
	}
	quoted, _ := strconv.Unquote(string(record[1])) // empty if there is none
	return cmp.Or(quoted, string(record[2]))
}
