package dataset

import (
	"fmt"
	"slices"
	"strings"

	"github.com/metrixml/metrix/dataset/internal/layouts"
	"github.com/metrixml/metrix/dataset/internal/phrase"
	"github.com/metrixml/metrix/internal/message/usertext"
)

// This file turns a Report, the result of Verify, into text. The text of Describe (describe.go) shares some of its helpers.
// A Report has a SplitReport for each of Train, Test and Rest, which has the images of neither split. phrase.Count writes a number with
// the singular or the plural, and usertext.Line escapes control characters.

// maxNamed is the most items of each list that the text of a report names. The JSON names all.
const maxNamed = 20

// String returns the report as text.
func (r *Report) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s (%s layout, %s)\n", r.Name, r.Layout, r.Root)
	// Both splits are shown together if no image has a label, or if they are merely halves of the classes (see noSplits).
	bothSplits := r.Train.plus(r.Test)
	if r.unlabelled {
		bothSplits.Single = nil     // Images without labels have no classes, so none has a single image.
		bothSplits.describeRest(&b) // They are described like the images of neither split.
		b.WriteString(r.findings())
	} else if r.halved {
		bothSplits.describe(&b, noSplits)
		r.Rest.describeRest(&b)
		b.WriteString(r.findings())
	} else {
		r.Train.describe(&b, "train")
		r.Test.describe(&b, "test")
		r.Rest.describeRest(&b)
		writeWholeDataset(&b, r.findings())
	}
	if r.Published != "" && len(r.Differences) == 0 { // Published names the benchmark that the counts were compared with.
		fmt.Fprintf(&b, "the counts are those of %s\n", r.Published)
	}
	return b.String() + r.verdict(bothSplits.plus(r.Rest))
}

// verdict returns the last line of the text, which says whether the dataset can be used, or else what to fix. all covers the images
// of both splits and those of neither.
func (r *Report) verdict(all SplitReport) string {
	if r.OK && r.unlabelled {
		return "the images can be embedded\n"
	}
	if r.OK {
		return "the dataset can be used\n"
	}
	var remedies []string
	if n := len(all.Missing); n > 0 {
		remedies = append(remedies, "restore or leave out "+phrase.Count(n, "missing file", "missing files"))
	}
	if n := len(all.Unreadable); n > 0 {
		remedies = append(remedies, "replace or leave out "+phrase.Count(n, "unreadable file", "unreadable files"))
	}
	if r.Leaks() { // The set is a benchmark, and has classes in both splits.
		remedies = append(remedies, "move the images of each class to one split")
	}
	return "the dataset cannot be used as it is: " + strings.Join(remedies, "; ") + "\n"
}

// findings formats the findings that concern no single split.
func (r *Report) findings() string {
	var b strings.Builder
	writeList(&b, r.Unread, layouts.UnreadImage, layouts.UnreadImages) // the images in formats that are not supported
	if r.Leaks() {                                                     // The set is a benchmark, whose test classes must be unseen.
		writeList(&b, r.ClassesInBoth, "class in both splits; a test class must not be trained on", "classes in both splits; a test class must not be trained on")
	} else {
		writeList(&b, r.ClassesInBoth, "class in both splits, which is tested as a known class", "classes in both splits, which are tested as known classes")
	}
	describeNotes(&b, r.Notes)
	r.describeDuplicates(&b)
	if r.Published != "" {
		writeList(&b, r.Differences, "difference from "+r.Published+" as published", "differences from "+r.Published+" as published")
	}
	return b.String()
}

// hasNoLabels reports whether all class names of both splits are empty, which is the name of the class of images without a label.
func hasNoLabels(train, test []string) bool {
	return !slices.ContainsFunc(slices.Concat(train, test), func(name string) bool { return name != "" })
}

// noSplits heads the text of a Halved set: one without given splits, whose Train and Test are merely the halves of its classes.
const noSplits = "no given splits"

// writeWholeDataset writes any findings under a heading, so that they do not seem to be those of the last split.
func writeWholeDataset(b *strings.Builder, findings string) {
	if findings != "" {
		b.WriteString("whole dataset:\n" + findings)
	}
}

// plus returns the report of two splits taken together. It has no counts of queries, and counts a class of both splits twice.
func (s *SplitReport) plus(t SplitReport) SplitReport {
	return SplitReport{
		Contents:   s.Contents.plus(t.Contents),
		Single:     slices.Concat(s.Single, t.Single),
		Missing:    slices.Concat(s.Missing, t.Missing),
		Unreadable: slices.Concat(s.Unreadable, t.Unreadable),
	}
}

// describe writes the section of a split under its name: its counts, its queries and gallery, and its faults.
func (s *SplitReport) describe(b *strings.Builder, name string) {
	fmt.Fprintf(b, "%-6s %s, %s, %s; %s\n", name+":", phrase.Count(s.Classes, "class", "classes"), phrase.Count(s.Images, "image", "images"),
		usertext.Bytes(s.Bytes), s.PerClass.perClassText())
	describeQueries(b, s.Query, s.Gallery)
	s.describeFaults(b)
}

// restName is the name under which Verify checks the images of Set.Rest.
const restName = "those without a label or a split"

// describeRest describes images without a label or a split, if there are any. It names no classes.
func (s *SplitReport) describeRest(b *strings.Builder) {
	if s.Images > 0 {
		fmt.Fprintf(b, "without a label or a split: %s, %s\n", phrase.Count(s.Images, "image", "images"), usertext.Bytes(s.Bytes))
		s.describeFaults(b)
	}
}

// describeFaults lists the missing files, the unreadable ones, and the classes with a single image.
func (s *SplitReport) describeFaults(b *strings.Builder) {
	writeList(b, s.Missing, "missing file", "missing files")
	bad := make([]string, len(s.Unreadable))
	for i, f := range s.Unreadable {
		bad[i] = f.Path + ": " + f.Reason
	}
	writeList(b, bad, "unreadable file", "unreadable files")
	writeList(b, s.Single, "class with a single image, which has no positive pair", "classes with a single image, which have no positive pair")
}

// describeDuplicates lists the groups of identical files, one on each line. If the set has given splits, the heading counts the groups
// that span them.
func (r *Report) describeDuplicates(b *strings.Builder) {
	lines := make([]string, len(r.Duplicates))
	acrossSplits := 0
	for i, group := range r.Duplicates {
		lines[i] = r.nameCopies(group.Files)
		if group.AcrossSplits {
			acrossSplits++
		}
	}
	ending := " of files with equal content"
	if !r.halved {
		ending += fmt.Sprintf(", %d of them across the splits", acrossSplits)
	}
	writeList(b, lines, "group"+ending, "groups"+ending)
}

// nameCopies names a few of some files with equal content, among them one of each split, as in "train a/1.jpg = test b/7.jpg".
// A set without given splits shows only the paths.
func (r *Report) nameCopies(files []FileRef) string {
	const few = 5
	var names []string
	splitIsNamed := map[string]bool{}
	for _, f := range files {
		switch {
		case r.halved && len(names) < few:
			names = append(names, f.Path)
		// Beyond the first few, a file is still named if it is the first of its split.
		case !r.halved && (len(names) < few || !splitIsNamed[f.Split]):
			names = append(names, f.Split+" "+f.Path)
			splitIsNamed[f.Split] = true
		}
	}
	text := strings.Join(names, " = ")
	if more := len(files) - len(names); more > 0 {
		text += fmt.Sprintf(" and %d more, which the JSON report names", more)
	}
	return text
}

// describeQueries says how a split is divided for the test, if it is.
func describeQueries(b *strings.Builder, query, gallery *Count) {
	if query != nil && gallery != nil {
		fmt.Fprintf(b, "  %s of %s, %s of %s in the gallery\n", phrase.Count(query.Images, "query", "queries"), phrase.Count(query.Classes, "class", "classes"),
			phrase.Count(gallery.Images, "image", "images"), phrase.Count(gallery.Classes, "class", "classes"))
	}
}

// describeNotes writes each note on an indented line.
func describeNotes(b *strings.Builder, notes []string) {
	for _, note := range notes {
		fmt.Fprintf(b, "  %s\n", usertext.Line(note))
	}
}

// writeList writes a heading and up to maxNamed items below it, or nothing if there are no items. The heading is their number,
// followed by the text one or several.
func writeList(b *strings.Builder, items []string, one, several string) {
	if len(items) == 0 {
		return
	}
	fmt.Fprintf(b, "  %s:\n", phrase.Count(len(items), one, several))
	for i, item := range items {
		if i == maxNamed {
			fmt.Fprintf(b, "    and %d more, which the JSON report names\n", len(items)-i)
			break
		}
		fmt.Fprintf(b, "    %s\n", usertext.Line(item))
	}
}
