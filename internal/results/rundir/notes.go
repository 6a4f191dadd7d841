package rundir

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/internal/storage/disk"
)

// NotesName is the file of an output folder that has the run's warnings and remarks.
const NotesName = "notes.json"

// mostNotes limits the number of notes, for a run whose workers fail again and again.
const mostNotes = 200

// ReadNotes returns the warnings and remarks of the run in a folder. A run whose file is missing or damaged has none.
func ReadNotes(folder string) []event.Event {
	var all []event.Event
	text, err := os.ReadFile(filepath.Join(folder, NotesName))
	if err != nil || json.Unmarshal(text, &all) != nil {
		return nil
	}
	return all
}

// Notes keeps the warnings and remarks of a run for its report. Several goroutines may use it. A nil *Notes keeps nothing,
// and allows every method but Has.
type Notes struct {
	mu     sync.Mutex
	folder string // the run's output folder; empty until KeepIn
	all    []event.Event
}

// Add keeps an event, unless it repeats the text of another or is a detail, which only the detailed output shows.
func (n *Notes) Add(e event.Event) {
	if n == nil || e.Kind == event.Detail {
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.add(e)
	n.save()
}

// Warnings returns the warnings that have been added so far.
func (n *Notes) Warnings() []event.Event {
	if n == nil {
		return nil
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(n.all), func(e event.Event) bool { return e.Kind != event.Warning })
}

// Has reports whether the text of a kept event, written as a sentence, equals sentence.
func (n *Notes) Has(sentence string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.ContainsFunc(n.all, func(e event.Event) bool { return usertext.Sentence(e.Text) == sentence })
}

// KeepIn saves the notes in an output folder from now on. Of the notes that are already there, only the lasting ones stay: those that
// still hold after a resume, which does not repeat them.
func (n *Notes) KeepIn(folder string) {
	if n == nil {
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.folder = folder
	earlier := ReadNotes(folder)
	for _, e := range earlier {
		if e.Lasting {
			n.add(e)
		}
	}
	// A run without notes gets no file, but a file with earlier notes is replaced in any case.
	if len(earlier) > 0 || len(n.all) > 0 {
		n.save()
	}
}

// add appends an event, unless its text is already there or the limit is reached. The caller holds mu.
func (n *Notes) add(e event.Event) {
	repeats := func(other event.Event) bool { return other.Text == e.Text }
	if len(n.all) < mostNotes && !slices.ContainsFunc(n.all, repeats) {
		n.all = append(n.all, e)
	}
}

// save writes the notes, once KeepIn has named the folder. The caller holds mu.
func (n *Notes) save() {
	text, err := json.MarshalIndent(n.all, "", "  ")
	if err == nil && n.folder != "" {
		_ = disk.WriteFile(filepath.Join(n.folder, NotesName), text) // the workers report a folder that cannot be written, and train on
	}
}
