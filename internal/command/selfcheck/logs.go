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

// This file reads the logs of the child processes, for two purposes. The report of the self-check, which a user may pass on, gets short
// and anonymised excerpts (evidence). The checks themselves search the whole logs for events, at the end of the file.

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

// excerpt keeps the first and the last keptLines of some lines, and counts those between them.
type excerpt struct {
	first, last []string
	omitted     int
}

// add takes the next line.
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

// anonymisedLines returns the excerpt's lines for the report, cut to longestLine. The function anonymise removes the given names from
// them, and also the folders of paths, network addresses and UUIDs.
func (e *excerpt) anonymisedLines(names []string) (lines []string) {
	all := slices.Clone(e.first)
	if e.omitted > 0 {
		all = append(all, fmt.Sprintf("(%d lines are left out)", e.omitted))
	}
	for _, line := range append(all, e.last...) {
		line = anonymise(line, names)
		lines = append(lines, strings.ToValidUTF8(line[:min(len(line), longestLine)], "")) // The cut may split a character.
	}
	return lines
}

var (
	// xlaLogLine matches a line of XLA's log, which is mixed into the log of its process. Such a line has a severity letter with
	// the date, the time, a thread and a source location, as in "E0131 12:00:00.123 4711 client.cc:42] ".
	xlaLogLine = regexp.MustCompile(`\b[IWEF]\d{4} [\d:.]+ +\d+ \S+\] `)
	// driverErrorName matches the name of an error of NVIDIA's driver.
	driverErrorName = regexp.MustCompile(`CUDA_ERROR_[A-Z_]+`)
)

// evidence is what the processes of one command have logged. The zero value is ready for use.
type evidence struct {
	xla         excerpt       // XLA's lines, from all processes
	processes   []*processLog // the other lines, by process
	driverError string        // the first error of NVIDIA's driver in any log
	peerFault   bool          // a sum or a copy among a worker's GPUs has hung, or was wrong
}

// processLog is a writer for the log of one process. XLA's lines go to the excerpt that all processes share.
type processLog struct {
	excerpt                  // the process's own lines
	sharedEvidence *evidence // the evidence that this log is a part of
	name           string    // the log's name in the report
	partial        []byte    // the line that has not ended yet, cut to longestRawLine
}

// newProcessLog returns the writer for the log of a further process. Only one of the writers may be used at a time. The caller calls
// flush at the end, for a last line without a line break.
func (e *evidence) newProcessLog(name string) *processLog {
	p := &processLog{sharedEvidence: e, name: name}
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
	p.sharedEvidence.driverError = cmp.Or(p.sharedEvidence.driverError, driverErrorName.FindString(line))
	if event.Parse(line).Code == event.SumHung { // A sum among the worker's GPUs has hung.
		p.sharedEvidence.peerFault = true
	}
	if xlaLogLine.MatchString(line) {
		p.sharedEvidence.xla.add(line)
	} else if line != "" {
		p.add(line)
	}
}

// addWorkers adds the logs of the workers of the run in the folder out. It skips a log that cannot be read.
func (e *evidence) addWorkers(out string) {
	for _, path := range workerLogs(out) {
		file, err := os.Open(path)
		if err != nil {
			continue
		}
		p := e.newProcessLog(filepath.Base(path))
		_, _ = io.Copy(p, file)
		p.flush()
		_ = file.Close()
	}
}

// workerLogs lists the log files of the workers of the run in the folder out.
func workerLogs(out string) (paths []string) {
	entries, _ := os.ReadDir(rundir.Logs(out)) // A run may fail before it has any logs.
	for _, entry := range entries {
		if strings.HasPrefix(entry.Name(), "worker-") {
			paths = append(paths, filepath.Join(rundir.Logs(out), entry.Name()))
		}
	}
	return paths
}

// logs returns the excerpts of all logs that are not empty, for the report. names are the words that must not appear in them.
func (e *evidence) logs(names []string) (logs []Log) {
	if lines := e.xla.anonymisedLines(names); lines != nil {
		logs = append(logs, Log{"XLA", lines})
	}
	for _, p := range e.processes {
		if lines := p.anonymisedLines(names); lines != nil {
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

// findEvent returns the first event with the given code that a worker's log has as a tagged line.
func findEvent(log []byte, code event.Code) (_ event.Event, found bool) {
	for line := range strings.Lines(string(log)) {
		if e := event.Parse(line); e.Code == code {
			return e, true
		}
	}
	return event.Event{}, false
}

// loggedMessage returns the message of the first log record with the given code in a worker's log, or "". The worker's own logger quotes
// its messages, and the default logger, which engines use, does not:
//
//	time=... level=WARN msg="MESSAGE" event=CODE
//	2025/01/31 12:00:00 WARN MESSAGE event=CODE
func loggedMessage(log []byte, code event.Code) string {
	// The first group is a quoted message, and the second a plain one.
	record := regexp.MustCompile(`(?m)(?: msg=(".*")|^\S+ \S+ WARN (.*)) event=` + string(code) + `$`).FindSubmatch(log)
	if record == nil {
		return ""
	}
	quoted, _ := strconv.Unquote(string(record[1])) // empty if the message is not quoted
	return cmp.Or(quoted, string(record[2]))
}
