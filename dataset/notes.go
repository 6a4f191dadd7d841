package dataset

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/metrixml/metrix/dataset/internal/layouts"
	"github.com/metrixml/metrix/dataset/internal/listing"
	"github.com/metrixml/metrix/dataset/internal/phrase"
	"github.com/metrixml/metrix/dataset/internal/rows"
	"github.com/metrixml/metrix/internal/message/errprefix"
	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/message/storedtext"
	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/internal/storage/archive"
	"github.com/metrixml/metrix/internal/storage/disk"
)

// A note is a sentence for the user about a set. s.notes has those that were recorded while the set was opened, and the others are made
// when they are asked for. s.warnings is the subset of s.notes that a pack stores. usertext.Line makes a note safe to print on one line,
// whatever labels or paths it quotes.

// notesExceptUnread returns the set's notes, except those on unread images and denied folders. They are the notes recorded when it was
// opened, then those on placeholder labels, on unlabelled rows and on why no test split can be drawn, and last the total left out.
func (s *Set) notesExceptUnread() []string {
	notes := slices.Concat(
		s.notes.Texts(),
		s.placeholderNotes(),
		// A catalogue is a set with unlabelled images and mostly small classes, which gets a different note on its unlabelled rows.
		[]string{s.unlabelled.note(s.isCatalogue()), s.noteUndrawable(), s.leftOutNote()}, // each is "" if it does not apply
	)
	return slices.DeleteFunc(notes, func(note string) bool { return note == "" })
}

// note adds a sentence to the set's Notes.
func (s *Set) note(format string, args ...any) { s.notes.Add(format, args...) }

// LeftOut returns all Notes as one text, such as which images are left out of the set. It is empty if there are no notes.
func (s *Set) LeftOut() string { return strings.Join(s.Notes(), "; ") }

// Notes returns the sentences that the user should read about an opened set, each on one line.
func (s *Set) Notes() []string {
	notes := s.notesExceptUnread()
	// Unread has the images in unsupported formats. phrase.Count joins a number with the singular or the plural of a phrase.
	if len(s.Unread) > 0 {
		notes = append(notes, fmt.Sprintf("%s (%s is the first; `metrix data info` names the others)", phrase.Count(len(s.Unread), layouts.UnreadImage, layouts.UnreadImages), s.Unread[0]))
	}
	if len(s.Denied) > 0 {
		notes = append(notes, fmt.Sprintf("no permission to read %s: %s", phrase.Count(len(s.Denied), "folder", "folders"), phrase.FirstOf(s.Denied)))
	}
	for i, note := range notes {
		notes[i] = usertext.Line(note)
	}
	return notes
}

// NotesWith returns the recorded notes that have the given code, which identifies a kind of message.
func (s *Set) NotesWith(code event.Code) []string {
	notes := s.notes.With(code)
	for i, note := range notes {
		notes[i] = usertext.Line(note)
	}
	return notes
}

// checkLabels adds notes on labels that may be mistyped, that are not UTF-8, or that Pool merges into one class although the splits
// spell them differently. It fails if two different labels would be written as the same text (disk.Text).
func (s *Set) checkLabels() error {
	s.noteSimilarLabels()
	// rows.Canonical normalises accents, blanks and invisible characters. Labels with the same canonical form look alike.
	isUnusual := func(label string) bool { return !utf8.ValidString(label) || rows.Canonical(label) != label }
	if !slices.ContainsFunc(s.Train.Classes, isUnusual) && !slices.ContainsFunc(s.Test.Classes, isUnusual) {
		return nil
	}
	labels := slices.Compact(slices.Sorted(slices.Values(slices.Concat(s.Train.Classes, s.Test.Classes))))
	// spellings groups the labels by their canonical form. escapedLabels has those that are not UTF-8, with their invalid
	// bytes percent-encoded by disk.Text.
	spellings := map[string][]string{}
	var escapedLabels []string
	for _, label := range labels {
		canonical := rows.Canonical(label)
		spellings[canonical] = append(spellings[canonical], label)
		text := disk.Text(label)
		if text == label {
			continue
		}
		if _, collides := slices.BinarySearch(labels, text); collides {
			return errprefix.Dataset.Errorf("%s has a label that is not UTF-8 and is written as %s, and another label with this very text; rename one", s.Root, text)
		}
		escapedLabels = append(escapedLabels, text)
	}
	// NoteAlike names the labels that have several spellings. If a table leaves the split of some rows empty (rowsWithoutPart), their
	// labels keep their spelling, so no merging is reported for such a set.
	if s.Test.rowsWithoutPart == 0 {
		rows.NoteAlike(spellings, &s.notes)
	}
	if len(escapedLabels) > 0 {
		s.note("%s not UTF-8, and written with %%XX for such bytes, as in %s; for readable names, unpack or rename the folders with their code page",
			phrase.Count(len(escapedLabels), "label is", "labels are"), escapedLabels[0])
	}
	return nil
}

// escapedNames percent-encodes the bytes of names that are not UTF-8. JSON would replace all of them by the same character.
func escapedNames(names []string) []string {
	texts := slices.Clone(names)
	for i, name := range names {
		texts[i] = disk.Text(name)
	}
	return texts
}

// placeholderNotes returns one note, or none, on the first label that looks like a placeholder for a missing value (rows.IsPlaceholder).
func (s *Set) placeholderNotes() []string {
	// A set that was opened for embedding needs none, since the notes of an index of a table include this note already.
	if s.Train == nil || s.Test == nil || s.forEmbedding {
		return nil
	}
	for _, split := range s.splits() {
		if at := slices.IndexFunc(split.Classes, rows.IsPlaceholder); at >= 0 {
			return []string{rows.NotePlaceholder(split.Classes[at])}
		}
	}
	return nil
}

// noteUnusedFlags adds a note if the set is a pack, and the user's flags ask for labels from another source than it was made with.
// A pack keeps its labels.
func (s *Set) noteUnusedFlags(asked Reading) {
	// packedLayout is the layout of the files from which a pack was made, or "" if the pack does not record it.
	if s.Layout != LayoutPack || s.packedLayout == "" {
		return
	}
	flag := "" // Only the first unused flag is named.
	switch {
	// Only the layout names takes labels from file names by a pattern.
	case asked.Pattern != "" && s.packedLayout != LayoutNames:
		flag = "--pattern"
	// The pack took its labels from folder or file names, so no column or label file is read.
	case asked.Label != "" && layouts.LabelsInPaths(s.packedLayout):
		flag = "--label"
	// The flag asks for labels from the paths, in another way than the pack took them.
	case layouts.LabelsInPaths(asked.Layout) && asked.Layout != s.packedLayout:
		flag = "--layout " + asked.Layout
	}
	if flag != "" {
		s.note("%s is not used, because a pack keeps the labels that it was made with; give the flag to `metrix data pack`", flag)
	}
}

// SimilarLabels returns a note about labels that differ only by case, width or punctuation, and so may be typing errors. It is empty
// if there are none. The notes of a Set have it already.
func SimilarLabels(labels []string) string {
	// SimilarEntries sorts the labels so that similar ones are adjacent, and NoteSimilar looks for such neighbours.
	return rows.NoteSimilar(slices.Values(rows.SimilarEntries(labels)))
}

// noteSimilarLabels adds the note of SimilarLabels, unless the set is a pack that has kept it.
func (s *Set) noteSimilarLabels() {
	// A pack stores only the texts of its warnings, from which storedtext.With recognises their kind.
	if isKeptByPack := len(storedtext.With(event.SimilarLabels, s.warnings)) > 0; isKeptByPack {
		return
	}
	var labels []string
	for _, split := range s.splits() {
		labels = append(labels, split.Classes...)
	}
	if note := SimilarLabels(labels); note != "" {
		s.note("%s", note)
		// A pack stores the warnings, and repeats them when it is opened.
		s.warnings = append(slices.Clip(s.warnings), note)
	}
}

// noteSlowReads adds a note if the images are stored in a way that makes random access slow. tree is the set's file tree.
func (s *Set) noteSlowReads(tree listing.FS) {
	// SlowCodec names the compression of the set's Parquet files if it makes reading single images slow.
	codec := tree.SlowCodec()
	if codec != "" {
		s.note("the Parquet files use %s with large pages, and training decompresses a page for each image; `metrix data pack` makes that unnecessary", codec)
	}
	// Holder splits a path into the archive that holds the file and the path inside it, which is empty for a plain file.
	if file, inside, _, _ := archive.Holder(s.firstTestFile()); inside != "" && archive.IsGzip(file) {
		s.note("gzip has no random access, so every process decompresses %s to a temporary file; `metrix data pack` makes that unnecessary", filepath.Base(file))
	}
}

// firstTestFile returns the path of the first test image, which shows how the set is stored. It is "" for a set without test images.
func (s *Set) firstTestFile() string {
	if s.Test == nil || len(s.Test.Images) == 0 {
		return ""
	}
	return s.Test.File(0)
}
