package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"io/fs"
	"regexp"
	"slices"
	"strings"
)

// outcomes has the results of the tests in all passes of CI, by "package.TestName".
type outcomes struct {
	passed  map[string]bool
	skipped map[string][]string // what the test said in each pass that skipped it
}

// readOutcomes reads all files of a folder.
func readOutcomes(folder fs.FS) (outcomes, error) {
	o := outcomes{passed: map[string]bool{}, skipped: map[string][]string{}}
	files, err := fs.Glob(folder, "*")
	if err != nil {
		return o, err
	}
	if len(files) == 0 {
		return o, errors.New("it has no test events")
	}
	for _, file := range files {
		events, err := fs.ReadFile(folder, file)
		if err != nil {
			return o, err
		}
		o.add(events)
	}
	return o, nil
}

// add takes the output of one go test -json.
func (o outcomes) add(events []byte) {
	outputs := map[string][]string{}
	for line := range bytes.Lines(events) {
		var e struct{ Action, Package, Test, Output string }
		if json.Unmarshal(line, &e) != nil || e.Test == "" || strings.Contains(e.Test, "/") { // go also prints lines that are no events
			continue
		}
		test := strings.TrimPrefix(e.Package, module) + "." + e.Test
		switch text := strings.TrimSpace(e.Output); {
		case e.Action == "pass":
			o.passed[test] = true
		case e.Action == "skip":
			o.skipped[test] = append(o.skipped[test], strings.Join(outputs[test], " "))
		case text != "" && !strings.HasPrefix(text, "=== ") && !strings.HasPrefix(text, "--- "):
			outputs[test] = append(outputs[test], text)
		}
	}
}

// unrun returns a line for each test that passed nowhere, with its name and why it was skipped. A line goes to listed if an excuse
// matches it, and otherwise to others.
func (o outcomes) unrun(tests []string, excuses []*regexp.Regexp) (listed, others []string) {
	for _, test := range tests {
		if o.passed[test] {
			continue
		}
		line := test + ": it failed, or no pass started it"
		if reasons := o.skipped[test]; len(reasons) > 0 {
			line = test + ": " + strings.Join(slices.Compact(slices.Sorted(slices.Values(reasons))), "; ")
		}
		if slices.ContainsFunc(excuses, func(excuse *regexp.Regexp) bool { return excuse.MatchString(line) }) {
			listed = append(listed, line)
		} else {
			others = append(others, line)
		}
	}
	return listed, others
}
