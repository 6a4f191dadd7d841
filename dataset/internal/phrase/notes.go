package phrase

import (
	"fmt"
	"slices"

	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/message/storedtext"
)

// Notes are remarks for the user about a dataset. Notes with the same topic, such as those of many shards, are merged into one.
type Notes []Note

// Note is a sentence without its full stop. In a plain note, Topic and Text are both that sentence. A counted note has it in pieces:
// {Count: 3, One: "file is", Topic: "files are", Text: " left out"} reads "3 files are left out".
type Note struct {
	Topic string // Topic identifies the note. Of several notes with one topic, the first stands for all.
	Text  string
	// Count, unless it is 0, precedes the text, followed by One for a count of 1, and by Topic otherwise.
	Count int
	One   string
	Code  event.Code `json:",omitempty"` // Code is empty unless other code treats the note specially.
}

// Add adds a note, unless it is empty or there already.
func (n *Notes) Add(format string, args ...any) { n.AddWith("", format, args...) }

// AddWith is Add for a note with a code.
func (n *Notes) AddWith(code event.Code, format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	n.Join(Note{Topic: text, Text: text, Code: code})
}

// With returns the sentences of the notes that have the given code.
func (n Notes) With(code event.Code) []string {
	return slices.DeleteFunc(slices.Clone(n), func(note Note) bool { return note.Code != code }).Texts()
}

// Doubt adds a warning: what a name suggests, and then what is done instead of guessing. The fixed words
// storedtext.Uncertain join the two.
func (n *Notes) Doubt(suggested, format string, args ...any) {
	n.AddWith(event.Uncertain, "%s%s%s", suggested, storedtext.Uncertain, fmt.Sprintf(format, args...))
}

// Doubts returns the sentences that Doubt has added.
func (n Notes) Doubts() []string { return n.With(event.Uncertain) }

// Tally adds a number of things to a counted note, and creates the note if necessary. one and several are the singular and the
// plural that follow the count, and several also identifies the note. ending follows them, and stays that of the first call.
func (n *Notes) Tally(things int, one, several, ending string) {
	if things > 0 {
		n.Join(Note{Topic: several, Text: ending, Count: things, One: one})
	}
}

// Join adds notes. A note whose topic is there already only adds its count, and one without a topic is dropped.
func (n *Notes) Join(notes ...Note) {
	for _, note := range notes {
		at := slices.IndexFunc(*n, func(other Note) bool { return other.Topic == note.Topic })
		if at >= 0 {
			(*n)[at].Count += note.Count
		} else if note.Topic != "" {
			*n = append(*n, note)
		}
	}
}

// Texts returns the sentences.
func (n Notes) Texts() (all []string) {
	for _, note := range n {
		if note.Count > 0 {
			note.Text = Count(note.Count, note.One, note.Topic) + note.Text
		}
		all = append(all, note.Text)
	}
	return all
}
