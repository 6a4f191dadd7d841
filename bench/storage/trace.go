package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// A request is a system call that names a path of the dataset, a read that returns data, or a close. This models an NFS 4 client
// with empty caches, which gets a file's attributes when it opens the file. strace delays the calls in delayed. The work on each
// item (an image or a class) begins with one of them, so overlapping delays show how many requests are in flight.
const (
	delayed  = "openat,newfstatat,pread64"
	delay    = 200 * time.Millisecond
	dataName = "traced-images" // dataName is in all paths of the dataset and its pack.
)

var (
	callLine   = regexp.MustCompile(`^([\d.]+) (\w+)\(.*` + dataName + `.* = (-?\d+)`)
	markerLine = regexp.MustCompile(`"/phase/([^/]*)/(\d+)"`)
)

// phase has the counts of one kind of work.
type phase struct {
	name                      string
	items, requests, inFlight int
}

// mark writes the beginning of a phase into the trace.
func mark(name string, items int) {
	_, _ = os.Stat(fmt.Sprintf("/phase/%s/%d", name, items)) // The path does not exist; only the traced call matters.
}

// readTrace reads the files that strace has written for all threads.
func readTrace(prefix string) ([]*phase, error) {
	files, _ := filepath.Glob(prefix + ".*") // The pattern is valid.
	var lines []string
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			return nil, err
		}
		lines = slices.AppendSeq(lines, strings.Lines(string(text)))
	}
	slices.Sort(lines) // Each line begins with its time.
	var phases []*phase
	var waiting []float64 // start times of the calls that are still delayed
	p := new(phase)
	for _, line := range lines {
		if m := markerLine.FindStringSubmatch(line); m != nil {
			p = &phase{name: m[1]}
			p.items, _ = strconv.Atoi(m[2]) // The pattern matches only digits.
			phases = append(phases, p)
		}
		m := callLine.FindStringSubmatch(line)
		if m == nil {
			continue
		}
		start, call, result := m[1], m[2], m[3]
		if result == "0" && (call == "read" || call == "getdents64") { // the end of a file or a folder
			continue
		}
		p.requests++
		if strings.Contains(line, "(DELAYED)") {
			now, _ := strconv.ParseFloat(start, 64) // strace prints the time as a number.
			waiting = slices.DeleteFunc(waiting, func(began float64) bool { return began+delay.Seconds() <= now })
			waiting = append(waiting, now)
			p.inFlight = max(p.inFlight, len(waiting))
		}
	}
	return slices.DeleteFunc(phases, func(p *phase) bool { return p.items == 0 }), nil
}
