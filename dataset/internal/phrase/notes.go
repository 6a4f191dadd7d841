package phrase

import (
	"fmt"
	"slices"
	"strings"

	"github.com/metrixml/metrix/internal/message/event"
)

// Notes is what one should know of a dataset. What many shards say alike is one note.
type Notes []Note

// Note is a sentence without its full stop.
type Note struct {
	Topic string // Topic is equal for notes of which the first stands for all.
	Text  string
	// Count precedes the text unless it is 0, with the words One, or with those of Topic for several.
	Count int
	One   string
}

// Add adds a note, unless it is empty or there already.
func (n *Notes) Add(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	n.Join(Note{Topic: text, Text: text})
}

// Doubt adds a warning: what a name suggests, and then what is done instead of guessing.
func (n *Notes) Doubt(suggested, format string, args ...any) {
	n.Add("%s%s%s", suggested, event.Uncertain, fmt.Sprintf(format, args...))
}

// Doubts returns the sentences that Doubt has added.
func (n Notes) Doubts() []string {
	return slices.DeleteFunc(n.Texts(), func(text string) bool { return !strings.Contains(text, event.Uncertain) })
}

// Tally adds to the count of a note, which keeps its first ending.
func (n *Notes) Tally(things int, one, several, ending string) {
	if things > 0 {
		n.Join(Note{Topic: several, Text: ending, Count: things, One: one})
	}
}

// Join adds notes.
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
