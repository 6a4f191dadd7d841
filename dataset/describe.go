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

// Info describes a set without decoding more than a few of its images.
type Info struct {
	Name   string    `json:"name"`
	Root   string    `json:"root"`
	Layout string    `json:"layout"`
	Halved bool      `json:"halved,omitempty"` // see Set.Halved
	Train  SplitInfo `json:"train"`
	Test   SplitInfo `json:"test"`
	Unread []string  `json:"unread"` // see Set.Unread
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

// Spread summarises a list of counts.
type Spread struct {
	Min  int     `json:"min"`
	Mean float64 `json:"mean"`
	Max  int     `json:"max"`
}

// ends formats the range from the smallest to the largest count, or a single number if they are equal.
func (s Spread) ends() string {
	if s.Min == s.Max {
		return strconv.Itoa(s.Min)
	}
	return fmt.Sprintf("%d to %d", s.Min, s.Max)
}

// images formats the spread as numbers of images per class.
func (s Spread) images() string {
	if s.Min == s.Max {
		return phrase.Count(s.Min, "image", "images") + " a class"
	}
	return fmt.Sprintf("%s images a class, %.2f on average", s.ends(), s.Mean)
}

func spread(counts []int) Spread {
	if len(counts) == 0 {
		return Spread{}
	}
	sum := 0
	for _, n := range counts {
		sum += n
	}
	return Spread{slices.Min(counts), float64(sum) / float64(len(counts)), slices.Max(counts)}
}

// joinSpreads joins the spreads of m and of n counts.
func joinSpreads(s, t Spread, m, n int) Spread {
	if m == 0 || n == 0 {
		return cmp.Or(s, t)
	}
	return Spread{min(s.Min, t.Min), (s.Mean*float64(m) + t.Mean*float64(n)) / float64(m+n), max(s.Max, t.Max)}
}

// plus returns the counts of two splits together. The splits must have no class in common.
func (c Contents) plus(d Contents) Contents {
	return Contents{Classes: c.Classes + d.Classes, Images: c.Images + d.Images, Bytes: c.Bytes + d.Bytes, PerClass: joinSpreads(c.PerClass, d.PerClass, c.Classes, d.Classes)}
}

// contents returns the counts of the split except Bytes, which would need the files.
func (s *Split) contents() Contents {
	c := Contents{Classes: len(s.Classes), Images: len(s.Images), PerClass: spread(s.perClass())}
	c.Query, c.Gallery = s.queryCounts()
	return c
}

// perClass returns the number of images of each dense class. The images that Set.WithUnlabelled adds are in no class.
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
	info := &Info{Name: set.Name, Root: set.Root, Layout: set.Layout, Halved: set.Halved, Unread: append([]string{}, set.Unread...), Notes: set.remarks()}
	// Faint samples a few images for 16-bit files that come out nearly black.
	if text := set.Faint(); text != "" {
		info.Notes = append(info.Notes, text)
	}
	files, err := measure(ctx, everyImage(set.Train, set.Test))
	if err != nil {
		return nil, errprefix.Dataset.Errorf("describe %s: %w", set.Root, err)
	}
	info.Train = describeSplit(set.Train, files[:len(set.Train.Images)])
	info.Test = describeSplit(set.Test, files[len(set.Train.Images):])
	info.supers = countSupers(set.Train, set.Test)
	return info, nil
}

func countSupers(splits ...*Split) int {
	supers := map[int]bool{}
	for _, s := range splits {
		for _, im := range s.Images {
			supers[im.Super] = true
		}
	}
	return len(supers)
}

// measure returns the file size of each image, and the width and height of at most packfile.MaxSampled images of each split.
// It sets only the fields bytes, which is -1 for a missing file, and size, which is zero for an image that is not sampled.
func measure(ctx context.Context, images pass) ([]fileCheck, error) {
	files := make([]fileCheck, len(images))
	countMeasured := progress.Begin(ctx, "files measured", len(files))
	err := images.each(ctx, statWorkers, func(k int) error {
		defer countMeasured(1)
		s, i := images[k].split, images[k].index
		files[k].bytes = s.source().size(s, i)
		stride := (len(s.Images) + packfile.MaxSampled - 1) / packfile.MaxSampled
		if i%stride == 0 {
			_, files[k].size = s.source().header(s, i)
		}
		return nil
	})
	return files, err
}

// describeSplit summarises a split. files has the result of measure for each of its images.
func describeSplit(s *Split, files []fileCheck) SplitInfo {
	info := SplitInfo{Contents: s.contents(), Names: inText(s.Classes), Validation: s.validationClasses, Histogram: histogram(s.perClass())}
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
	info.Width = spread(widths)
	info.Height = spread(heights)
	return info
}

func histogram(counts []int) []Bin {
	classes := map[int]int{}
	for _, n := range counts {
		classes[n]++
	}
	bins := []Bin{}
	for _, n := range slices.Sorted(maps.Keys(classes)) {
		bins = append(bins, Bin{n, classes[n]})
	}
	return bins
}

// fileSize returns the length of a file, or -1 if it is not there. If the archive that holds the file reports a negative length,
// which means unknown, the file is read to measure it.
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
	list(&findings, i.Unread, layouts.UnreadImage, layouts.UnreadImages)
	describeNotes(&findings, i.Notes)
	if hasNoLabels(i.Train.Names, i.Test.Names) {
		all := i.Train.plus(i.Test.Contents)
		return fmt.Sprintf("%swithout labels: %s, %s\n%s", &b, phrase.Count(all.Images, "image", "images"), usertext.Bytes(all.Bytes), &findings)
	}
	if i.Halved {
		i.whole().describe(&b, noSplits)
		return b.String() + findings.String()
	}
	i.Train.describe(&b, "train")
	i.Test.describe(&b, "test")
	describeWhole(&b, findings.String())
	return b.String()
}

// whole joins the halves of a set without splits.
func (i *Info) whole() *SplitInfo {
	s, t := i.Train, i.Test
	var sizes []int
	for _, bin := range slices.Concat(s.Histogram, t.Histogram) {
		sizes = append(sizes, slices.Repeat([]int{bin.Images}, bin.Classes)...)
	}
	return &SplitInfo{
		Contents: s.plus(t.Contents), Supers: i.supers, Names: slices.Concat(s.Names, t.Names), Missing: s.Missing + t.Missing, Histogram: histogram(sizes),
		Sampled: s.Sampled + t.Sampled, Width: joinSpreads(s.Width, t.Width, s.Sampled, t.Sampled), Height: joinSpreads(s.Height, t.Height, s.Sampled, t.Sampled),
	}
}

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
		fmt.Fprintf(b, "  %s pixels wide, %s high (%s sampled)\n", s.Width.ends(), s.Height.ends(), phrase.Count(s.Sampled, "image", "images"))
	}
	fmt.Fprintf(b, "  %s:\n", s.PerClass.images())
	const longestBar = 40 // characters
	most := 1
	for _, bin := range s.Histogram {
		most = max(most, bin.Classes)
	}
	for _, bin := range s.Histogram {
		bar := strings.Repeat("#", max(1, longestBar*bin.Classes/most))
		fmt.Fprintf(b, "  %5d %-7s %5d %-7s %s\n", bin.Images, phrase.Word(bin.Images, "image:", "images:"), bin.Classes, phrase.Word(bin.Classes, "class", "classes"), bar)
	}
}

// queryCounts counts the queries and the gallery. Both results are nil if the split has no gallery.
func (s *Split) queryCounts() (query, gallery *Count) {
	if s.QueryImages == 0 {
		return nil, nil
	}
	return countImages(s.Images[:s.QueryImages]), countImages(s.Images[s.QueryImages:])
}

func countImages(images []Image) *Count {
	classes := map[int]bool{}
	for _, im := range images {
		classes[im.Class] = true
	}
	return &Count{Images: len(images), Classes: len(classes)}
}
