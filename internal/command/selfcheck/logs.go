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

// Log has the first and the last lines of a log, for the report.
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

// anonymise returns the excerpt's lines for the report, anonymised and cut to longestLine. names are the words that must not
// appear in the report.
func (e *excerpt) anonymise(names []string) (lines []string) {
	all := slices.Clone(e.first)
	if e.omitted > 0 {
		all = append(all, fmt.Sprintf("(%d lines are left out)", e.omitted))
	}
	for _, line := range append(all, e.last...) {
		line = anonymise(line, names)
		lines = append(lines, strings.ToValidUTF8(line[:min(len(line), longestLine)], ""))
	}
	return lines
}

var (
	// xlaLogLine matches a line of XLA's log, which is mixed into the log of its process.
	xlaLogLine = regexp.MustCompile(`\b[IWEF]\d{4} [\d:.]+ +\d+ \S+\] `)
	// driverErrorName matches the name of an error of NVIDIA's driver.
	driverErrorName = regexp.MustCompile(`CUDA_ERROR_[A-Z_]+`)
)

// evidence is what the processes of one command have logged.
type evidence struct {
	xla         excerpt
	processes   []*processLog
	driverError string // the first error of NVIDIA's driver in any log
	peerFault   bool   // a sum or a copy among a worker's GPUs has hung, or was wrong
}

// processLog is a writer for the log of one process. XLA's lines go to the excerpt that all processes share.
type processLog struct {
	excerpt
	of      *evidence // the evidence that this log is a part of
	name    string
	partial []byte // the line that has not ended yet, cut to longestRawLine
}

// writer returns the writer for the log of a further process. Only one of the writers may be used at a time.
func (e *evidence) writer(name string) *processLog {
	p := &processLog{of: e, name: name}
	e.processes = append(e.processes, p)
	return p
}

// Write implements io.Writer.
func (p *processLog) Write(b []byte) (int, error) {
	for part := range bytes.Lines(b) {
		room := longestRawLine - len(p.partial)
		p.partial = append(p.partial, part[:min(len(part), room)]...)
		if part[len(part)-1] == '\n' {
			p.flush()
		}
	}
	return len(b), nil
}

// flush adds the buffered line to its excerpt, and notes the faults that it reports.
func (p *processLog) flush() {
	line := strings.TrimSpace(string(p.partial))
	p.partial = p.partial[:0]
	p.of.driverError = cmp.Or(p.of.driverError, driverErrorName.FindString(line))
	if event.Parse(line).Code == event.SumHung {
		p.of.peerFault = true
	}
	if xlaLogLine.MatchString(line) {
		p.of.xla.add(line)
	} else if line != "" {
		p.add(line)
	}
}

// addWorkers adds the logs of a run's workers. It skips a log that cannot be read.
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

// workerLogs lists the log files of a run's workers.
func workerLogs(out string) (paths []string) {
	entries, _ := os.ReadDir(rundir.Logs(out)) // A run may fail before it has any logs.
	for _, entry := range entries {
		if strings.HasPrefix(entry.Name(), "worker-") {
			paths = append(paths, filepath.Join(rundir.Logs(out), entry.Name()))
		}
	}
	return paths
}

// logs returns the anonymised excerpts of all logs, for the report.
func (e *evidence) logs(names []string) (logs []Log) {
	if lines := e.xla.anonymise(names); lines != nil {
		logs = append(logs, Log{"XLA", lines})
	}
	for _, p := range e.processes {
		if lines := p.anonymise(names); lines != nil {
			logs = append(logs, Log{p.name, lines})
		}
	}
	return logs
}

// The functions below search the whole logs of a run, for the checks themselves. An event has a code, which a log has in one of two
// forms: as a tag (event.Parse) in the lines that a supervisor keeps, or as the attribute event of a log record.

// readLogs returns the concatenated logs of a run's workers. name is the run's folder, below that of the checker.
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

// logged returns the message of the first event with the given code in a worker's log, or "". The worker's own logger quotes its
// messages, and the default logger, which engines use, does not:
//
//	time=... level=WARN msg="MESSAGE" event=CODE
//	2025/01/31 12:00:00 WARN MESSAGE event=CODE
func logged(log []byte, code event.Code) string {
	record := regexp.MustCompile(`(?m)(?: msg=(".*")|^\S+ \S+ WARN (.*)) event=` + string(code) + `$`).FindSubmatch(log)
	if record == nil {
		return ""
	}
	quoted, _ := strconv.Unquote(string(record[1])) // empty if the message is not quoted
	return cmp.Or(quoted, string(record[2]))
}
