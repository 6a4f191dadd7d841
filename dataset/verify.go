package dataset

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"image"
	"io/fs"
	"maps"
	"slices"
	"strings"

	"github.com/metrixml/metrix/dataset/internal/codec"
	"github.com/metrixml/metrix/dataset/internal/phrase"
	"github.com/metrixml/metrix/dataset/internal/rows"
	"github.com/metrixml/metrix/internal/message/errprefix"
	"github.com/metrixml/metrix/internal/message/progress"
	"github.com/metrixml/metrix/internal/message/storedtext"
	"github.com/metrixml/metrix/internal/numeric/processors"
	"github.com/metrixml/metrix/internal/storage/disk"
)

// Report is the result of Verify. An empty list means that nothing of its kind was found.
type Report struct {
	Name   string `json:"name"`
	Root   string `json:"root"`
	Layout string `json:"layout"`
	// OK says that training and evaluation can use the set as it is: no file is missing or unreadable, and Leaks is false.
	// Classes with a single image and duplicates are only reported.
	OK            bool        `json:"ok"`
	Train         SplitReport `json:"train"`
	Test          SplitReport `json:"test"`
	Rest          SplitReport `json:"rest,omitzero"`   // the images of neither split, such as those without a label
	Unread        []string    `json:"unread"`          // images in formats that are not read, such as HEIC
	Notes         []string    `json:"notes"`           // remarks for the user
	ClassesInBoth []string    `json:"classes_in_both"` // names, sorted
	Duplicates    []Duplicate `json:"duplicates"`      // groups of identical files, in the order of their first file
	// Published is the name of the benchmark that the counts were compared with, or "" for none. Differences has one sentence for
	// each count that is not as published.
	Published   string   `json:"published,omitempty"`
	Differences []string `json:"differences"`

	benchmark  bool // The set, or the source of a pack, has the layout of a published benchmark.
	halved     bool // The dataset gives no splits, so Train and Test are only the halves of its classes.
	unlabelled bool // No image has a label.
}

// SplitReport is what Verify found in one split. Lists are in the order of the index.
type SplitReport struct {
	Contents             // the numbers of classes, images and bytes
	Single     []string  `json:"single_image_classes"` // classes with one image: no positive pair
	Missing    []string  `json:"missing"`              // paths relative to the split's root
	Unreadable []BadFile `json:"unreadable"`
}

// BadFile is a file that is there but cannot be used.
type BadFile struct {
	Path   string `json:"path"`
	Reason string `json:"reason"`
}

// Duplicate is a group of files with equal bytes.
type Duplicate struct {
	SHA256       string    `json:"sha256"`
	Files        []FileRef `json:"files"`
	AcrossSplits bool      `json:"across_splits"`  // training has seen a test image
	AcrossClass  bool      `json:"across_classes"` // the files have different labels
}

// FileRef names one image of a set.
type FileRef struct {
	Split string `json:"split"` // "train" or "test"
	Class string `json:"class"`
	Path  string `json:"path"`
}

// Verify reads and decodes every image of the set, with or without a label. For a pack, it compares the stored bytes with their
// checksums, and finds duplicates by the hashes of the original files. publishedLayout, if not "", names the benchmark whose counts
// the set is compared with. Faults of the set are in the report. An error means that set is nil, that ctx ended, that publishedLayout
// names no published set, or that the set's table cannot be read again.
func Verify(ctx context.Context, set *Set, publishedLayout string) (*Report, error) {
	if set == nil {
		return nil, errNoSet
	}
	set, err := set.withAllRows() // The result has the rows of neither split in Rest, which is never nil.
	if err != nil {
		return nil, err
	}
	// The lists are empty instead of nil, so that they are never null in JSON. inText, like disk.Text below, percent-encodes the bytes of
	// a name that are not UTF-8.
	r := &Report{
		Name: set.Name, Root: set.Root, Layout: set.Layout, Unread: append([]string{}, set.Unread...), Notes: set.notesExceptUnread(),
		ClassesInBoth: escapedNames(set.ClassesInBoth()), Differences: []string{}, halved: set.Halved, benchmark: set.IsBenchmark(),
		unlabelled: hasNoLabels(set.Train.Classes, set.Test.Classes),
	}
	if publishedLayout != "" {
		if err := r.compareWithPublished(set, publishedLayout); err != nil {
			return nil, err
		}
	}
	checks, err := checkImages(ctx, set.rows()) // those of Train, then of Test, then of Rest
	if err != nil {
		return nil, errprefix.Dataset.Errorf("verify %s: %w", set.Root, err)
	}
	trainEnd := len(set.Train.Images)
	testEnd := trainEnd + len(set.Test.Images)
	trainChecks, testChecks, restChecks := checks[:trainEnd], checks[trainEnd:testEnd], checks[testEnd:]

	trainName, testName := "train", "test"
	if set.Halved { // The dataset has no splits of its own, so the notes do not name these provisional ones.
		trainName, testName = "the dataset", "the dataset"
	}
	r.Train = r.checkSplit(set.Train, trainName, trainChecks)
	r.Test = r.checkSplit(set.Test, testName, testChecks)
	r.Duplicates = findDuplicates(set, checks[:testEnd])
	if len(set.Rest.Images) > 0 {
		r.Rest = r.checkSplit(set.Rest, restName, restChecks)
		// The classes of these rows play no part in a run, so they are not reported.
		r.Rest.Contents = Contents{Images: r.Rest.Images, Bytes: r.Rest.Bytes}
		r.Rest.Single = []string{}
	}
	r.Notes = append([]string{}, r.Notes...) // never null in JSON

	// Of the rows of Rest, a run can read only the unlabelled images at the start. Faults of the others do not count, except in a
	// pack, where they show damage.
	if set.Layout != LayoutPack {
		restChecks = restChecks[:set.Rest.unlabelledForTraining]
	}
	restIsFaulty := slices.ContainsFunc(restChecks, func(c fileCheck) bool { return c.reason != "" })
	r.OK = r.Train.usable() && r.Test.usable() && !restIsFaulty && !r.Leaks()
	return r, nil
}

// compareWithPublished records how the counts of a set differ from those of the benchmark with the given layout.
func (r *Report) compareWithPublished(set *Set, layout string) error {
	published, err := PublishedCounts(layout)
	if err != nil {
		return err
	}
	r.Published = published.Name
	r.Differences = published.Differences(set)
	// One of the set's notes may say the same as Differences. It is dropped, so that the report says it once.
	sameNote := storedtext.NotComparable + strings.Join(r.Differences, ", and ")
	r.Notes = slices.DeleteFunc(r.Notes, func(note string) bool { return note == sameNote })
	return nil
}

// checkSplit returns the report on a split, and adds the notes on its faint images and its boxes, in which name stands for the
// split. A faint image is a 16-bit file that uses only its low bits, and so comes out nearly black.
func (r *Report) checkSplit(s *Split, name string, checks []fileCheck) SplitReport {
	r.Notes = slices.Concat(r.Notes, faintNotes(s, name, checks), boxNotes(s, name, checks))
	return reportSplit(s, checks)
}

// findDuplicates returns the groups of identical files in Train and Test. checks has the outcomes for the images of both.
func findDuplicates(set *Set, checks []fileCheck) []Duplicate {
	var hashes []string // content hashes, in the order of their first file
	filesByHash := map[string][]FileRef{}
	testParts := set.twinParts()
	for k, row := range everyImage(set.Train, set.Test) {
		splitName := "train"
		if row.split == set.Test {
			splitName = "test"
		}
		// A combined set lists some images both as a query and in the gallery. These twins are no duplicates, so only one entry counts.
		// twinParts marks them with the part "test". It is nil for other sets, and element then returns "".
		isQuery := row.split == set.Test && row.index < set.Test.QueryImages
		isTwinQuery := isQuery && element(testParts, row.index) == rows.PartTest
		hash := checks[k].sum
		if hash == "" || isTwinQuery {
			continue
		}
		if filesByHash[hash] == nil {
			hashes = append(hashes, hash)
		}
		filesByHash[hash] = append(filesByHash[hash], FileRef{splitName, disk.Text(row.label()), disk.Text(row.image().Path)})
	}
	return groupsOfDuplicates(hashes, filesByHash)
}

// Leaks reports whether the set is a benchmark and has classes in both splits, although its test classes must be unseen.
// Other sets may have such classes, which are tested as known classes.
func (r *Report) Leaks() bool {
	return len(r.ClassesInBoth) > 0 && (r.benchmark || IsBenchmark(r.Layout))
}

// usable reports whether every image of the split can be read.
func (s *SplitReport) usable() bool { return len(s.Missing) == 0 && len(s.Unreadable) == 0 }

// fileCheck is the outcome for one file.
type fileCheck struct {
	bytes       int64
	sum         string      // SHA-256 in hexadecimal; "" if it is unknown
	missing     bool        // The file does not exist. It then has a reason too.
	reason      string      // why the file cannot be used; "" if it can
	faintReason string      // why the image is nearly black, see Split.Faint; "" for most
	size        image.Point // width and height of the whole file's image; zero if it was not decoded
}

// checkImages returns the outcome for each image.
func checkImages(ctx context.Context, images pass) ([]fileCheck, error) {
	checks := make([]fileCheck, len(images))
	addProgress := progress.Begin(ctx, "images checked", len(images))
	// readEach calls the function for all images in parallel, and prefetches their bytes (wantBytes) and not just their hashes.
	err := images.readEach(ctx, processors.Cores(), wantBytes, func(k int) error {
		defer addProgress(1)
		checks[k] = images[k].split.check(images[k].index)
		return nil
	})
	return checks, err
}

// check reads image i and decodes it. The pixels of a raw pack need no decoding, and reading them verifies their checksum.
func (s *Split) check(i int) fileCheck {
	data, err := s.source().read(s, i)
	if err != nil {
		// The reason is the cause that err wraps, since the report names the file itself.
		return fileCheck{missing: errors.Is(err, fs.ErrNotExist), reason: errors.Unwrap(err).Error()}
	}
	if _, isRawPack := s.origin.(pixelSource); isRawPack {
		c := fileCheck{bytes: int64(len(data))}
		// The sum is the hash of the original file, which the pack's index may lack.
		if sum, err := s.origin.sum(s, i); err == nil {
			c.sum = hex.EncodeToString(sum[:])
		}
		return c
	}
	c := fileCheck{bytes: int64(len(data)), sum: hexSum(data)}
	if img, err := codec.Decode(data); err != nil {
		c.reason = err.Error()
	} else {
		c.size = img.Bounds().Size()
		c.faintReason = faint(img, func() ([]byte, error) { return data, nil }) // It asks for the file's bytes only if the image is dark.
	}
	return c
}

func hexSum(data []byte) string {
	sum := sha256.Sum256(data)
	return hex.EncodeToString(sum[:])
}

// reportSplit sums up the checks of a split's images, and lists its classes with a single image.
func reportSplit(s *Split, checks []fileCheck) SplitReport {
	r := SplitReport{Contents: s.contents(), Single: []string{}, Missing: []string{}, Unreadable: []BadFile{}}
	for i, c := range checks {
		r.Bytes += c.bytes
		switch {
		case c.missing:
			r.Missing = append(r.Missing, s.Images[i].Path)
		case c.reason != "":
			r.Unreadable = append(r.Unreadable, BadFile{s.Images[i].Path, c.reason})
		}
	}
	for class, imageCount := range s.perClass() {
		if imageCount == 1 {
			r.Single = append(r.Single, disk.Text(s.Classes[class]))
		}
	}
	return r
}

// ClassesInBoth returns the sorted names of the classes that have images in more than one part of the set (training, validation,
// test). Names with the same CanonicalLabel count as one class.
func (s *Set) ClassesInBoth() []string {
	firstValidation := len(s.Train.Classes) - s.Train.validationClasses
	classesOfParts := [][]string{s.Train.Classes[:firstValidation], s.Train.Classes[firstValidation:], s.Test.Classes}
	firstPart := map[string]int{} // first part that has each canonical name
	both := map[string]bool{}
	for part, classes := range classesOfParts {
		for _, name := range classes {
			canonical := rows.Canonical(name)
			first, exists := firstPart[canonical]
			if !exists {
				firstPart[canonical] = part
			} else if first != part {
				both[name] = true
			}
		}
	}
	return append([]string{}, slices.Sorted(maps.Keys(both))...)
}

// groupsOfDuplicates returns the groups of two or more files that have the same content hash, in the order of hashes.
func groupsOfDuplicates(hashes []string, filesByHash map[string][]FileRef) []Duplicate {
	out := []Duplicate{}
	for _, hash := range hashes {
		files := filesByHash[hash]
		if len(files) < 2 {
			continue
		}
		g := Duplicate{SHA256: hash, Files: files}
		for _, f := range files[1:] {
			g.AcrossSplits = g.AcrossSplits || f.Split != files[0].Split
			g.AcrossClass = g.AcrossClass || f.Class != files[0].Class
		}
		out = append(out, g)
	}
	return out
}

// mostlyOutside reports whether less than half of a box lies in an image, whichever way its EXIF data rotate it. It is
// false for an empty box, which stands for the whole file.
func mostlyOutside(box image.Rectangle, size image.Point) bool {
	areaInside := func(w, h int) int {
		overlap := box.Intersect(image.Rect(0, 0, w, h))
		return overlap.Dx() * overlap.Dy()
	}
	return 2*max(areaInside(size.X, size.Y), areaInside(size.Y, size.X)) < box.Dx()*box.Dy()
}

// boxNotes returns a note that counts the boxes of a split that lie mostly outside their images, or nil if there are none.
func boxNotes(s *Split, name string, checks []fileCheck) []string {
	var paths []string
	for i, c := range checks {
		wasDecoded := c.size.X > 0
		if wasDecoded && mostlyOutside(s.Images[i].Box, c.size) {
			paths = append(paths, s.Images[i].Path)
		}
	}
	if len(paths) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("in %s of %s (%s), the bounding box lies mostly outside the image; if the images were resized, scale the boxes, too",
		phrase.Count(len(paths), "image", "images"), name, phrase.FirstOf(paths))}
}
