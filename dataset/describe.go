package dataset

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/metrixml/metrix/dataset/internal/layouts"
	"github.com/metrixml/metrix/dataset/internal/packfile"
	"github.com/metrixml/metrix/dataset/internal/phrase"
	"github.com/metrixml/metrix/internal/message/errprefix"
	"github.com/metrixml/metrix/internal/message/progress"
	"github.com/metrixml/metrix/internal/message/usertext"
)

var errNoSet = errprefix.Dataset.Errorf("the set is nil; open one with Open")

// Info describes a set without decoding more than a few of its images. Describe makes it, and metrix data info prints it.
type Info struct {
	Name   string    `json:"name"`
	Root   string    `json:"root"`
	Layout string    `json:"layout"`
	Halved bool      `json:"halved,omitempty"` // the set has no given splits, so Train and Test are the halves of its classes
	Train  SplitInfo `json:"train"`
	Test   SplitInfo `json:"test"`
	Unread []string  `json:"unread"` // images that are left out, since their format is not supported
	Notes  []string  `json:"notes"`  // remarks for the user

	supers int // number of super classes in both splits together
}

// SplitInfo describes a split.
type SplitInfo struct {
	Contents
	Supers     int      `json:"super_classes"`
	Validation int      `json:"validation_classes"` // number of Classes that are for validation
	Names      []string `json:"class_names"`
	Missing    int      `json:"missing"`   // number of missing files; Verify names them
	Histogram  []Bin    `json:"histogram"` // class sizes, ascending in Bin.Images
	Sampled    int      `json:"sampled"`   // images whose header was read for Width and Height
	Width      Spread   `json:"width"`
	Height     Spread   `json:"height"`
}

// Contents counts the classes, images and bytes of a split.
type Contents struct {
	Classes  int    `json:"classes"`
	Images   int    `json:"images"`
	Query    *Count `json:"query,omitempty"`   // counts of the queries; nil unless the split has a gallery
	Gallery  *Count `json:"gallery,omitempty"` // counts of the gallery; nil if Query is
	Bytes    int64  `json:"bytes"`             // total size of the files that exist
	PerClass Spread `json:"images_per_class"`
}

// Spread summarises a list of counts, such as the images of each class or the widths of images. It is zero for an empty list.
type Spread struct {
	Min  int     `json:"min"`
	Mean float64 `json:"mean"`
	Max  int     `json:"max"`
}

// rangeText formats the range from the smallest to the largest count, or a single number if they are equal.
func (s Spread) rangeText() string {
	if s.Min == s.Max {
		return strconv.Itoa(s.Min)
	}
	return fmt.Sprintf("%d to %d", s.Min, s.Max)
}

// perClassText formats the spread as numbers of images per class.
func (s Spread) perClassText() string {
	if s.Min == s.Max {
		return phrase.Count(s.Min, "image", "images") + " a class"
	}
	return fmt.Sprintf("%s images a class, %.2f on average", s.rangeText(), s.Mean)
}

// spreadOf returns the smallest, the mean and the largest of some counts.
func spreadOf(counts []int) Spread {
	if len(counts) == 0 {
		return Spread{}
	}
	sum := 0
	for _, n := range counts {
		sum += n
	}
	return Spread{slices.Min(counts), float64(sum) / float64(len(counts)), slices.Max(counts)}
}

// joinSpreads returns the spread of two lists together. s summarises m counts, and t summarises n.
func joinSpreads(s, t Spread, m, n int) Spread {
	if m == 0 || n == 0 {
		return cmp.Or(s, t) // The spread of an empty list is zero.
	}
	return Spread{min(s.Min, t.Min), (s.Mean*float64(m) + t.Mean*float64(n)) / float64(m+n), max(s.Max, t.Max)}
}

// plus returns the counts of two splits together. The splits must have no class in common. Query and Gallery are left nil.
func (c Contents) plus(d Contents) Contents {
	return Contents{Classes: c.Classes + d.Classes, Images: c.Images + d.Images, Bytes: c.Bytes + d.Bytes, PerClass: joinSpreads(c.PerClass, d.PerClass, c.Classes, d.Classes)}
}

// contents returns the counts of the split except Bytes, which would need the files.
func (s *Split) contents() Contents {
	c := Contents{Classes: len(s.Classes), Images: len(s.Images), PerClass: spreadOf(s.perClass())}
	c.Query, c.Gallery = s.queryCounts()
	return c
}

// perClass returns the number of images of each class, by its number in the split.
// The images that Set.WithUnlabelled adds are in no class.
func (s *Split) perClass() []int {
	counts := make([]int, len(s.Classes))
	for _, im := range s.Images {
		if im.Class != noClass {
			counts[im.Class]++
		}
	}
	return counts
}

// Bin says that Classes classes have Images images.
type Bin struct {
	Images  int `json:"images"`
	Classes int `json:"classes"`
}

// Describe counts what the set holds. It gets the size of every file, and reads the headers of at most 512 evenly spaced images
// of each split for their width and height. It fails only if set is nil or ctx ends.
func Describe(ctx context.Context, set *Set) (*Info, error) {
	if set == nil {
		return nil, errNoSet
	}
	// Unread is copied into an empty list, so that JSON shows [] and not null.
	info := &Info{Name: set.Name, Root: set.Root, Layout: set.Layout, Halved: set.Halved, Unread: append([]string{}, set.Unread...), Notes: set.notesExceptUnread()}
	// Faint samples a few images for 16-bit files that come out nearly black.
	if text := set.Faint(); text != "" {
		info.Notes = append(info.Notes, text)
	}
	files, err := measureFiles(ctx, everyImage(set.Train, set.Test)) // The results are in this order: Train, and then Test.
	if err != nil {
		return nil, errprefix.Dataset.Errorf("describe %s: %w", set.Root, err)
	}
	info.Train = describeSplit(set.Train, files[:len(set.Train.Images)])
	info.Test = describeSplit(set.Test, files[len(set.Train.Images):])
	info.supers = countSupers(set.Train, set.Test)
	return info, nil
}

// countSupers counts the different super classes in some splits. Images without one count as one super class.
func countSupers(splits ...*Split) int {
	supers := map[int]bool{}
	for _, s := range splits {
		for _, im := range s.Images {
			supers[im.Super] = true
		}
	}
	return len(supers)
}

// measureFiles returns the file size of each image, and the width and height of at most packfile.MaxSampled images of each split.
// A pass is a list of images, each given by its split and its index there. Verify shares the type fileCheck, of which measureFiles
// sets only the fields bytes, which is -1 for a missing file, and size, which is zero for an image that is not sampled.
func measureFiles(ctx context.Context, images pass) ([]fileCheck, error) {
	files := make([]fileCheck, len(images))
	countMeasured := progress.Begin(ctx, "files measured", len(files))
	err := images.each(ctx, statWorkers, func(k int) error { // statWorkers files are measured at once.
		defer countMeasured(1)
		s, i := images[k].split, images[k].index
		files[k].bytes = s.source().size(s, i)
		stride := (len(s.Images) + packfile.MaxSampled - 1) / packfile.MaxSampled
		if i%stride == 0 {
			_, files[k].size = s.source().header(s, i) // The first result is the format. The image is not decoded.
		}
		return nil
	})
	return files, err
}

// describeSplit summarises a split. files has the result of measureFiles for each of its images.
func describeSplit(s *Split, files []fileCheck) SplitInfo {
	// inText makes the class names valid UTF-8, as JSON requires.
	info := SplitInfo{Contents: s.contents(), Names: escapedNames(s.Classes), Validation: s.validationClasses, Histogram: histogram(s.perClass())}
	info.Supers = countSupers(s)
	var widths, heights []int
	for _, f := range files {
		if f.bytes < 0 {
			info.Missing++
			continue
		}
		info.Bytes += f.bytes
		if f.size.X > 0 {
			widths, heights = append(widths, f.size.X), append(heights, f.size.Y)
		}
	}
	info.Sampled = len(widths)
	info.Width = spreadOf(widths)
	info.Height = spreadOf(heights)
	return info
}

// histogram groups classes by their size, given the number of images of each. The bins ascend in size.
func histogram(counts []int) []Bin {
	classesOfSize := map[int]int{}
	for _, n := range counts {
		classesOfSize[n]++
	}
	bins := []Bin{}
	for _, n := range slices.Sorted(maps.Keys(classesOfSize)) {
		bins = append(bins, Bin{n, classesOfSize[n]})
	}
	return bins
}

// fileSize returns the length of a file, or -1 if it is not there. A fileTree is the source of images that are not in a pack.
// If the archive that holds the file reports a negative length, which means unknown, the file is read to measure it.
func (t fileTree) fileSize(file string) int64 {
	info, err := t.Stat(file)
	if err != nil {
		return -1
	}
	if info.Size() >= 0 {
		return info.Size()
	}
	data, _ := t.ReadFile(file, maxBytes) // Verify reports the error.
	return int64(len(data))
}

// String returns the description as text, with a histogram of images per class.
func (i *Info) String() string {
	var b, findings strings.Builder
	fmt.Fprintf(&b, "%s (%s layout, %s)\n", i.Name, i.Layout, i.Root)
	writeList(&findings, i.Unread, layouts.UnreadImage, layouts.UnreadImages)
	describeNotes(&findings, i.Notes)
	if hasNoLabels(i.Train.Names, i.Test.Names) {
		all := i.Train.plus(i.Test.Contents)
		return fmt.Sprintf("%swithout labels: %s, %s\n%s", &b, phrase.Count(all.Images, "image", "images"), usertext.Bytes(all.Bytes), &findings)
	}
	if i.Halved {
		i.joinHalves().describe(&b, noSplits)
		return b.String() + findings.String()
	}
	i.Train.describe(&b, "train")
	i.Test.describe(&b, "test")
	writeWholeDataset(&b, findings.String())
	return b.String()
}

// joinHalves returns Train and Test as one split, for a set without given splits.
func (i *Info) joinHalves() *SplitInfo {
	s, t := i.Train, i.Test
	var sizes []int // the number of images of each class, recovered from the histograms
	for _, bin := range slices.Concat(s.Histogram, t.Histogram) {
		sizes = append(sizes, slices.Repeat([]int{bin.Images}, bin.Classes)...)
	}
	return &SplitInfo{
		Contents: s.plus(t.Contents), Supers: i.supers, Names: slices.Concat(s.Names, t.Names), Missing: s.Missing + t.Missing, Histogram: histogram(sizes),
		Sampled: s.Sampled + t.Sampled, Width: joinSpreads(s.Width, t.Width, s.Sampled, t.Sampled), Height: joinSpreads(s.Height, t.Height, s.Sampled, t.Sampled),
	}
}

// describe writes the section of a split under its name: its counts, a few class names, its images' sizes, and its histogram.
func (s *SplitInfo) describe(b *strings.Builder, name string) {
	fmt.Fprintf(b, "%-6s %s", name+":", phrase.Count(s.Classes, "class", "classes"))
	if s.Supers > 1 {
		fmt.Fprintf(b, " of %d super classes", s.Supers)
	}
	fmt.Fprintf(b, ", %s, %s\n", phrase.Count(s.Images, "image", "images"), usertext.Bytes(s.Bytes))
	if s.Validation > 0 {
		fmt.Fprintf(b, "  %s for validation, which %s the best model\n", phrase.Count(s.Validation, "class is", "classes are"), phrase.Word(s.Validation, "chooses", "choose"))
	}
	fmt.Fprintf(b, "  %s %s\n", phrase.Word(len(s.Names), "class", "classes"), usertext.Line(phrase.FirstOf(s.Names)))
	describeQueries(b, s.Query, s.Gallery)
	if s.Missing > 0 {
		fmt.Fprintf(b, "  %s missing; `metrix data verify` names %s\n", phrase.Count(s.Missing, "file is", "files are"), phrase.Word(s.Missing, "it", "them"))
	}
	if s.Sampled > 0 {
		fmt.Fprintf(b, "  %s pixels wide, %s high (%s sampled)\n", s.Width.rangeText(), s.Height.rangeText(), phrase.Count(s.Sampled, "image", "images"))
	}
	fmt.Fprintf(b, "  %s:\n", s.PerClass.perClassText())
	const longestBar = 40 // characters
	mostClasses := 1
	for _, bin := range s.Histogram {
		mostClasses = max(mostClasses, bin.Classes)
	}
	for _, bin := range s.Histogram {
		bar := strings.Repeat("#", max(1, longestBar*bin.Classes/mostClasses))
		fmt.Fprintf(b, "  %5d %-7s %5d %-7s %s\n", bin.Images, phrase.Word(bin.Images, "image:", "images:"), bin.Classes, phrase.Word(bin.Classes, "class", "classes"), bar)
	}
}

// queryCounts counts the queries and the gallery. The first QueryImages images are the queries. Both results are nil if
// there are no separate queries, so that every image is searched among all.
func (s *Split) queryCounts() (query, gallery *Count) {
	if s.QueryImages == 0 {
		return nil, nil
	}
	return countImages(s.Images[:s.QueryImages]), countImages(s.Images[s.QueryImages:])
}

// countImages counts some images and their different classes.
func countImages(images []Image) *Count {
	classes := map[int]bool{}
	for _, im := range images {
		classes[im.Class] = true
	}
	return &Count{Images: len(images), Classes: len(classes)}
}
