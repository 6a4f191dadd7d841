// Package event gives types to what metrix tells people, so that no program has to read a sentence. Code that works sends its events to a
// Sink; package output shows them.
//
// The Kind of an event decides where it is shown. Its Code decides what another process does about it, and travels as a tag at the end of
// a line: through pipes, the logs of pods, and coordinators of any version. Texts may be reworded at any time; codes may not.
package event

import (
	"fmt"
	"strings"
)

// Kind says how much attention an event needs.
type Kind string

// The kinds. The detailed output has all of them.
const (
	Detail  Kind = ""
	Remark  Kind = "remark"  // needs no action, and is kept for the report
	Warning Kind = "warning" // says what to do, on the terminal and in the report
)

// Event is a message of a run for the user. The detailed output, which scripts read, has a line for every event. A terminal
// shows warnings, and other events only if they have a Topic.
type Event struct {
	Kind    Kind   `json:"kind"`
	Code    Code   `json:"code,omitempty"`
	Subject string `json:"subject,omitempty"` // the value that goes with Code
	Text    string `json:"text"`
	Remedy  string `json:"remedy,omitempty"`  // what to do, unless Text says it; for the terminal and the report
	Lasting bool   `json:"lasting,omitempty"` // the event still holds after a resume, which does not repeat it

	Prefix string `json:"-"` // beginning of the event's line in the detailed output
	Topic  string `json:"-"` // if not empty, a terminal shows the event under this label, even if it is no warning
	Always bool   `json:"-"` // Always makes a terminal show the event even without a topic, and each time that it is sent.
}

// NoteTopic is the topic of a note that a terminal shows.
const NoteTopic = "note"

// The prefixes of notes and warnings in the detailed output.
const (
	notePrefix    = "Note: "
	warningPrefix = "Warning: "
)

// Info returns what a command is doing, for every reader.
func Info(text string) Event { return Event{Text: text, Always: true} }

// Notice returns a note for every reader, which no report keeps.
func Notice(text string) Event {
	return Event{Topic: NoteTopic, Prefix: notePrefix, Text: text, Always: true}
}

// Field returns a named value for every reader. The detailed output has it in the 13th column.
func Field(name, value string) Event {
	return Event{Topic: name, Prefix: fmt.Sprintf("%-12s", name), Text: value, Always: true}
}

// Note returns a remark.
func Note(text string) Event { return Event{Kind: Remark, Prefix: notePrefix, Text: text} }

// Advice returns a warning whose line in the detailed output begins with "Note: ".
func Advice(text string) Event { return Event{Kind: Warning, Prefix: notePrefix, Text: text} }

// Warn returns a warning.
func Warn(text string) Event { return Event{Kind: Warning, Prefix: warningPrefix, Text: text} }

// Mishap returns a remark about a failure from which the run recovers by itself. A terminal shows it, too.
func Mishap(text string) Event {
	return Event{Kind: Remark, Code: Incident, Topic: "recovery", Text: text, Lasting: true}
}

// About returns a detail that a terminal shows, too, under the label topic.
func About(topic, text string) Event { return Event{Topic: topic, Text: text} }

// Each returns an event like e for each text that is not empty.
func (e Event) Each(texts ...string) (all []Event) {
	for _, e.Text = range texts {
		if e.Text != "" {
			all = append(all, e)
		}
	}
	return all
}

// Sentence is the text with its remedy.
func (e Event) Sentence() string {
	if e.Remedy == "" {
		return e.Text
	}
	return strings.TrimSuffix(e.Text, ".") + ". " + e.Remedy
}

// Line returns the event's line in the detailed output, on which scripts rely.
func (e Event) Line() string { return e.Prefix + e.Text }
