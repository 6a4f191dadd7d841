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
	"runtime"
	"slices"
	"strings"

	"github.com/metrixml/metrix/dataset/internal/codec"
	"github.com/metrixml/metrix/dataset/internal/phrase"
	"github.com/metrixml/metrix/dataset/internal/rows"
	"github.com/metrixml/metrix/internal/message/errprefix"
	"github.com/metrixml/metrix/internal/message/progress"
	"github.com/metrixml/metrix/internal/message/storedtext"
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
	Unread        []string    `json:"unread"`          // see Set.Unread
	Notes         []string    `json:"notes"`           // remarks for the user
	ClassesInBoth []string    `json:"classes_in_both"` // names, sorted
	Duplicates    []Duplicate `json:"duplicates"`      // groups of identical files, in the order of their first file
	// Published is the name of the benchmark that the counts were compared with, or "" for none. Differences has one sentence for
	// each count that is not as published.
	Published   string   `json:"published,omitempty"`
	Differences []string `json:"differences"`

	benchmark  bool // see Set.IsBenchmark
	halved     bool // see Set.Halved
	unlabelled bool // No image has a label.
}

// SplitReport is what Verify found in one split. Lists are in the order of the index.
type SplitReport struct {
	Contents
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
	AcrossSplits bool      `json:"across_splits"` // training has seen a test image
	AcrossClass  bool      `json:"across_classes"`
}

// FileRef names one image of a set.
type FileRef struct {
	Split string `json:"split"` // "train" or "test"
	Class string `json:"class"`
	Path  string `json:"path"`
}

// Verify reads and decodes every image of the set, with or without a label. For a pack, it compares the stored bytes with their
// checksums, and finds duplicates by the hashes of the original files. as, if not "", names the published layout whose counts the
// set is compared with. Faults of the set are in the report. An error means that set is nil, that ctx ended, that as names no
// published set, or that the set's table cannot be read again.
func Verify(ctx context.Context, set *Set, as string) (*Report, error) {
	if set == nil {
		return nil, errNoSet
	}
	set, err := set.whole()
	if err != nil {
		return nil, err
	}
	r := &Report{
		Name: set.Name, Root: set.Root, Layout: set.Layout, Unread: append([]string{}, set.Unread...), Notes: set.remarks(),
		ClassesInBoth: inText(set.ClassesInBoth()), Differences: []string{}, halved: set.Halved, benchmark: set.IsBenchmark(),
		unlabelled: hasNoLabels(set.Train.Classes, set.Test.Classes),
	}
	if as != "" {
		published, err := PublishedCounts(as)
		if err != nil {
			return nil, err
		}
		r.Published, r.Differences = published.Name, published.Differences(set)
		counts := storedtext.NotComparable + strings.Join(r.Differences, ", and ")
		r.Notes = slices.DeleteFunc(r.Notes, func(note string) bool { return note == counts }) // Differences says the same.
	}
	var sums []string // content hashes, in the order of their first file
	twins := set.twinParts()
	bySum := map[string][]FileRef{}
	// all has the outcomes for Train, Test and Rest, in this order. The loop below consumes the first two, and leaves those of Rest.
	all, err := checkImages(ctx, set.rows())
	if err != nil {
		return nil, errprefix.Dataset.Errorf("verify %s: %w", set.Root, err)
	}
	for _, part := range []struct {
		name   string
		split  *Split
		report *SplitReport
	}{{"train", set.Train, &r.Train}, {"test", set.Test, &r.Test}} {
		s := part.split
		checks := all[:len(s.Images)]
		all = all[len(s.Images):]
		*part.report = reportSplit(s, checks)
		where := part.name
		if set.Halved {
			where = "the dataset"
		}
		r.Notes = slices.Concat(r.Notes, faintNotes(s, where, checks), boxNotes(s, where, checks))
		for i, im := range s.Images {
			sum := checks[i].sum
			// A combined set lists some images both as a query and in the gallery. These twins are no duplicates, so only one entry counts.
			if sum == "" || s == set.Test && i < s.QueryImages && element(twins, i) == rows.PartTest {
				continue
			}
			if bySum[sum] == nil {
				sums = append(sums, sum)
			}
			bySum[sum] = append(bySum[sum], FileRef{part.name, disk.Text(imageRef{s, i}.label()), disk.Text(im.Path)})
		}
	}
	r.Duplicates = duplicates(sums, bySum)
	if len(set.Rest.Images) > 0 {
		r.Rest = reportSplit(set.Rest, all)
		r.Rest.Contents = Contents{Images: r.Rest.Images, Bytes: r.Rest.Bytes}
		r.Rest.Single = []string{}
		r.Notes = slices.Concat(r.Notes, faintNotes(set.Rest, restName, all), boxNotes(set.Rest, restName, all))
	}
	r.Notes = append([]string{}, r.Notes...) // never null in JSON
	// Of the rows of Rest, a run can read only the first trainable ones, which are its unlabelled images. Faults of the others do
	// not count, except in a pack, where they show damage.
	if set.Layout != LayoutPack {
		all = all[:set.Rest.trainable]
	}
	faulty := slices.ContainsFunc(all, func(c check) bool { return c.reason != "" })
	r.OK = r.Train.usable() && r.Test.usable() && !faulty && !r.Leaks()
	return r, nil
}

// Leaks reports whether the set is a benchmark and has classes in both splits, although its test classes must be unseen.
// Other sets may have such classes, which are tested as known classes.
func (r *Report) Leaks() bool {
	return len(r.ClassesInBoth) > 0 && (r.benchmark || IsBenchmark(r.Layout))
}

func (s *SplitReport) usable() bool { return len(s.Missing) == 0 && len(s.Unreadable) == 0 }

// check is the outcome for one file.
type check struct {
	bytes   int64
	sum     string // SHA-256 in hexadecimal; "" if it was not read
	missing bool
	reason  string      // why the file cannot be used; "" if it can
	faint   string      // why the image is nearly black, see Split.Faint; "" for most
	size    image.Point // width and height of the whole file's image
}

// checkImages returns the outcome for each image.
func checkImages(ctx context.Context, images pass) ([]check, error) {
	checks := make([]check, len(images))
	checked := progress.Begin(ctx, "images checked", len(images))
	err := images.readEach(ctx, runtime.GOMAXPROCS(0), false, func(k int) error {
		defer checked(1)
		checks[k] = images[k].split.check(images[k].index)
		return nil
	})
	return checks, err
}

// check reads image i and decodes it. The pixels of a raw pack need no decoding, and reading them verifies their checksum.
func (s *Split) check(i int) check {
	data, err := s.source().read(s, i)
	if err != nil {
		return check{missing: errors.Is(err, fs.ErrNotExist), reason: errors.Unwrap(err).Error()}
	}
	if _, decoded := s.origin.(pixelSource); decoded {
		sum, _ := s.origin.sum(s, i) // zeros if the index has none
		return check{bytes: int64(len(data)), sum: hex.EncodeToString(sum[:])}
	}
	c := check{bytes: int64(len(data)), sum: hexSum(data)}
	if img, err := codec.Decode(data); err != nil {
		c.reason = err.Error()
	} else {
		c.size = img.Bounds().Size()
		c.faint = faint(img, func() ([]byte, error) { return data, nil })
	}
	return c
}

func hexSum(data []byte) string {
	sum := sha256.Sum256(data)
	return hex.EncodeToString(sum[:])
}

func reportSplit(s *Split, checks []check) SplitReport {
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
	for c, n := range s.perClass() {
		if n == 1 {
			r.Single = append(r.Single, disk.Text(s.Classes[c]))
		}
	}
	return r
}

// ClassesInBoth returns the sorted names of the classes that have images in more than one part of the set (training, validation,
// test). Names with the same CanonicalLabel count as one class.
func (s *Set) ClassesInBoth() []string {
	parts := map[string]int{} // for each name, a bit for each part that has it
	both := map[string]bool{}
	for bit, classes := range [][]string{s.Train.Classes[:len(s.Train.Classes)-s.Train.validation], s.Train.Classes[len(s.Train.Classes)-s.Train.validation:], s.Test.Classes} {
		for _, name := range classes {
			seen := rows.Canonical(name)
			if parts[seen] |= 1 << bit; parts[seen] != 1<<bit {
				both[name] = true
			}
		}
	}
	return append([]string{}, slices.Sorted(maps.Keys(both))...)
}

// duplicates returns the groups of two or more files that have the same content hash.
func duplicates(sums []string, bySum map[string][]FileRef) []Duplicate {
	out := []Duplicate{}
	for _, sum := range sums {
		files := bySum[sum]
		if len(files) < 2 {
			continue
		}
		g := Duplicate{SHA256: sum, Files: files}
		for _, f := range files[1:] {
			g.AcrossSplits = g.AcrossSplits || f.Split != files[0].Split
			g.AcrossClass = g.AcrossClass || f.Class != files[0].Class
		}
		out = append(out, g)
	}
	return out
}

// mostlyOutside reports whether less than half of a box lies in an image, whichever way its EXIF data rotate it.
func mostlyOutside(box image.Rectangle, size image.Point) bool {
	inside := func(w, h int) int { part := box.Intersect(image.Rect(0, 0, w, h)); return part.Dx() * part.Dy() }
	return 2*max(inside(size.X, size.Y), inside(size.Y, size.X)) < box.Dx()*box.Dy()
}

// boxNotes counts the boxes of a split that lie mostly outside their images.
func boxNotes(s *Split, name string, checks []check) []string {
	var paths []string
	for i, c := range checks {
		if c.size.X > 0 && mostlyOutside(s.Images[i].Box, c.size) {
			paths = append(paths, s.Images[i].Path)
		}
	}
	if len(paths) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("in %s of %s (%s), the bounding box lies mostly outside the image; if the images were resized, scale the boxes, too",
		phrase.Count(len(paths), "image", "images"), name, phrase.FirstOf(paths))}
}
