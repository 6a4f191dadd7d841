package earlier

import (
	"cmp"
	"context"
	"image"
	"iter"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/results/splitfile"
	"github.com/metrixml/metrix/internal/storage/archive"
	"github.com/metrixml/metrix/internal/storage/disk"
)

// A split.json has the paths, labels and boxes of its images in their order. Today's reader supplies the files, and their cameras and
// groups. The few things that neither tells are tried, until the set has the stored digest.

// row is an image as today's reader has it. Its Class is its rank among today's classes.
type row struct {
	dataset.Image
	label string
	part  string // part is dataset.Set.Part.
	place int    // place is that among all images, by which a pack knows it.
}

// These are the orders in which classes may have been numbered.

func byRank(a, b row) int   { return cmp.Compare(a.Class, b.Class) }
func byLabel(a, b row) int  { return strings.Compare(a.label, b.label) }
func asListed(_, _ row) int { return 0 }

// validationFirst is the order of a copy of SOP in Parquet files.
func validationFirst(a, b row) int {
	switch first, second := a.part == splitfile.Val, b.part == splitfile.Val; {
	case first && second:
		return byLabel(a, b)
	case first:
		return -1
	case second:
		return 1
	}
	return byRank(a, b)
}

// shelf has all images that today's reader finds.
type shelf struct {
	all    *dataset.Split
	byFile map[string][]row // A file has several rows if it has several boxes.
}

// newShelf takes the images of a dataset. Those of its set for training, which may be nil, know more.
func newShelf(everything, training *dataset.Set) shelf {
	s := shelf{all: everything.Pool(), byFile: map[string][]row{}}
	if everything.Rest != nil {
		s.all = (&dataset.Set{Train: s.all, Test: everything.Rest}).Pool()
	}
	eachRow(everything, func(file string, r row) { s.byFile[file] = append(s.byFile[file], r) })
	if training != nil && training.Layout != dataset.LayoutPack {
		eachRow(training, func(file string, r row) {
			s.byFile[file] = append(slices.DeleteFunc(s.byFile[file], func(other row) bool { return other.Box == r.Box }), r)
		})
	}
	return s
}

func eachRow(set *dataset.Set, visit func(file string, r row)) {
	place, classes := 0, 0
	for _, part := range []*dataset.Split{set.Train, set.Test, set.Rest} {
		if part == nil {
			continue
		}
		for i, im := range part.Images {
			r := row{im, part.Classes[im.Class], set.Part(part, i), place}
			r.Path = filepath.ToSlash(part.File(i))
			r.Class += classes
			visit(disk.Text(r.Path), r)
			place++
		}
		classes += len(part.Classes)
	}
}

// half is one of the two splits of a run, with paths that begin at a root.
type half struct {
	root string
	rows []row
}

// relabel gives the rows the labels of their listed images.
func (h half) relabel(listed []splitfile.Image) {
	for i, r := range h.rows {
		if disk.Text(r.label) != listed[i].Label {
			h.rows[i].label = listed[i].Label
		}
	}
}

// locate finds some listed images. The result has no rows if one is missing.
func (s shelf) locate(ctx context.Context, listed []splitfile.Image, leftovers bool) half {
	var fallback half                            // Its files may have been replaced, which the run then notices.
	for _, inPack := range []bool{false, true} { // The pool of a pack puts a folder before each path.
		pathOf := func(im splitfile.Image) string {
			if _, below, _ := strings.Cut(im.Path, "/"); inPack {
				return below
			}
			return im.Path
		}
		roots := slices.Concat(s.rootsOf(pathOf(listed[0])), s.rootsOf(pathOf(listed[len(listed)/2])), s.rootsOf(pathOf(listed[len(listed)-1])))
		slices.Sort(roots)
		for _, root := range slices.Compact(roots) {
			h := half{root: root}
			for _, im := range listed {
				r, found := s.take(root, pathOf(im), im.Box, leftovers)
				if !found {
					break
				}
				h.rows = append(h.rows, r)
			}
			switch {
			case len(h.rows) < len(listed):
			case s.hasContents(ctx, h, listed):
				return h
			case fallback.rows == nil:
				fallback = h
			}
		}
	}
	return fallback
}

// hasContents reports whether the first files of a half have the listed sums, as far as these are known. Several folders may have its names.
func (s shelf) hasContents(ctx context.Context, h half, listed []splitfile.Image) bool {
	const most = 8
	some, _ := splitOf(s.all, h.root, h.rows[:min(most, len(h.rows))], asListed, 0)
	_, files, err := dataset.NewFiles(ctx, &dataset.Set{Train: some, Test: some.Select(nil)})
	if err != nil {
		return false
	}
	sums, err := files.Sums(ctx, func() {})
	for i, sum := range sums {
		if listed[i].Sum != 0 && listed[i].Sum != sum {
			return false
		}
	}
	return err == nil
}

// rootsOf returns the folders from which a listed path leads to an image.
func (s shelf) rootsOf(listed string) (roots []string) {
	for file, rows := range s.byFile {
		if strings.HasSuffix(file, "/"+listed) {
			names := strings.Split(rows[0].Path, "/")
			roots = append(roots, strings.Join(names[:len(names)-1-strings.Count(listed, "/")], "/"))
		}
	}
	return roots
}

// take returns the row of a listed image. With leftovers, it may lie in an archive that is no longer taken for a shard.
func (s shelf) take(root, listed string, box image.Rectangle, leftovers bool) (r row, found bool) {
	file := disk.Text(root) + "/" + listed
	rows := s.byFile[file]
	at := slices.IndexFunc(rows, func(r row) bool { return r.Box == box })
	if at < 0 && len(rows) > 0 && box.Empty() { // The boxes were not recognised.
		at = 0
	}
	if at >= 0 {
		r = rows[at]
		r.Path, r.Box = r.Path[len(root)+1:], box
		return r, true
	}
	if !leftovers {
		return r, false
	}
	_, inside, _, _ := archive.Holder(file)
	return row{Image: dataset.Image{Path: listed, Box: box}}, inside != ""
}

// relist returns the set that the file lists, or nil if the dataset was edited.
func (s search) relist(ctx context.Context) *dataset.Set {
	f := s.file
	if f.FirstHalf <= 0 || f.FirstHalf >= len(f.Images) {
		return nil
	}
	everything, err := s.read(ctx, s.verbatim(), true)
	if err != nil {
		return nil
	}
	training, _ := s.read(ctx, s.verbatim(), false) // Today's reader may refuse what the run has read.
	images := newShelf(everything, training)
	leftovers := s.recipe.Version < withLastDetection && everything.Layout != dataset.LayoutPack
	train, test := images.locate(ctx, f.Images[:f.FirstHalf], leftovers), images.locate(ctx, f.Images[f.FirstHalf:], leftovers)
	if train.rows == nil || test.rows == nil || s.wasRelabelled(slices.Concat(train.rows, test.rows)) || s.hasOtherSplits(training, test.rows) {
		return nil
	}
	train.relabel(f.Images)
	test.relabel(f.Images[f.FirstHalf:])
	base := cmp.Or(training, everything).WithoutNotes()
	if base.Layout != dataset.LayoutPack {
		base.Root = cmp.Or(train.root, "/")
	}
	var own *dataset.Set
	for set := range s.candidates(base, images.all, train, test) {
		if !f.Identifies(set) {
			continue
		}
		for _, annotated := range s.annotations(set) {
			if f.Annotations == "" || splitfile.AnnotationsOf(annotated) == f.Annotations {
				return f.Own(annotated)
			}
		}
		own = cmp.Or(own, f.Own(set)) // The file has the groups that decide, if not the declared ones.
	}
	return own
}

// annotations returns a set with each of the groups and validation splits that the run may have seen.
func (s search) annotations(set *dataset.Set) (all []*dataset.Set) {
	validates := map[string]bool{}
	for _, im := range s.file.Images {
		if im.Role == splitfile.Val {
			validates[im.Label] = true
		}
	}
	for _, set := range []*dataset.Set{set, set.WithSplits(set.Train, set.Test, min(len(validates), len(set.Train.Classes)))} {
		if !isFirst(s.recipe) {
			all = append(all, set)
		}
		all = append(all, changeImages(set, withoutGroup))
	}
	return all
}

// hadOtherDetection reports whether the run has read its dataset by other rules than those of 0.7.0. The protocol legacy had its own in
// every release, and a run has inherited it from its parent.
func (s search) hadOtherDetection() bool {
	return s.recipe.Version < withLastDetection || s.recipe.WasLegacy()
}

// wasRelabelled reports whether today's labels of the listed images show an edit. A rule of the reader changes whole classes.
func (s search) wasRelabelled(rows []row) bool {
	classes, keeps, loses := map[string]bool{}, map[string]bool{}, map[string]bool{}
	for _, im := range s.file.Images {
		classes[dataset.CanonicalLabel(im.Label)] = true
	}
	for i, r := range rows {
		was, is := dataset.CanonicalLabel(s.file.Images[i].Label), dataset.CanonicalLabel(disk.Text(r.label))
		switch {
		case is == was:
			keeps[was] = true
		case is == "" && s.hadOtherDetection(): // The image has no role today.
		case classes[is] || !s.mayRename(was):
			return true
		default:
			loses[was] = true
		}
		if keeps[was] && loses[was] {
			return true
		}
	}
	return false
}

// hasOtherSplits reports whether images were added to the given splits of a run, or moved between them. No later rule has that effect
// on what was read with the last detection.
func (s search) hasOtherSplits(today *dataset.Set, test []row) bool {
	if today == nil || s.hadOtherDetection() || wasHalved(s.file, today) {
		return false
	}
	trains := func(r row) bool { return r.part == splitfile.Train || r.part == splitfile.Val }
	return today.Halved || len(today.Train.Images) > s.file.FirstHalf || len(today.Test.Images) > len(test) || slices.ContainsFunc(test, trains)
}

// candidates yields the sets that two halves can have been, the likeliest first.
func (s search) candidates(base *dataset.Set, all *dataset.Split, train, test half) iter.Seq[*dataset.Set] {
	validating := slices.Compact([]int{
		trailing(train.rows, func(i int) bool { return train.rows[i].part == splitfile.Val }),
		0,
		trailing(train.rows, func(i int) bool { return s.file.Images[i].Role == splitfile.Val }),
	})
	gallery := trailing(test.rows, func(i int) bool { return test.rows[i].part != "query" })
	sorted := trailing(test.rows, func(i int) bool { return i+1 == len(test.rows) || byLabel(test.rows[i], test.rows[i+1]) <= 0 })
	queries := slices.Compact([]int{(len(test.rows) - gallery) % len(test.rows), 0, len(test.rows) - sorted})
	return func(yield func(*dataset.Set) bool) {
		for _, order := range []func(a, b row) int{byRank, byLabel, asListed, validationFirst} {
			var seconds []*dataset.Split
			for _, h := range test.narrowings() {
				second, _ := splitOf(all, h.root, h.rows, order, 0)
				for _, second.QueryImages = range queries {
					seconds = append(seconds, new(*second))
				}
			}
			for _, held := range validating {
				for _, h := range train.narrowings() {
					first, classes := splitOf(all, h.root, h.rows, order, held)
					for _, second := range seconds {
						set := base.WithSplits(first, second, classes)
						if !yield(set) {
							return
						}
						if plain := changeImages(set, withoutCamera); plain != set && !yield(plain) {
							return
						}
					}
				}
			}
		}
	}
}

// trailing counts the last rows whose places satisfy a condition.
func trailing(rows []row, satisfies func(i int) bool) (count int) {
	for count < len(rows) && satisfies(len(rows)-1-count) {
		count++
	}
	return count
}

// narrowings returns a half with each root that holds all its images, from its own downwards.
func (h half) narrowings() []half {
	folder, _, below := strings.Cut(h.rows[0].Path, "/")
	if !below || slices.ContainsFunc(h.rows, func(r row) bool { return !strings.HasPrefix(r.Path, folder+"/") }) {
		return []half{h}
	}
	inner := half{h.root + "/" + folder, slices.Clone(h.rows)}
	for i := range inner.rows {
		inner.rows[i].Path = inner.rows[i].Path[len(folder)+1:]
	}
	return append([]half{h}, inner.narrowings()...)
}

// splitOf makes a split of some rows, whose files are among all. Their classes are numbered in an order, except that those of the last
// so many rows come last. It also returns how many these are.
func splitOf(all *dataset.Split, root string, rows []row, order func(a, b row) int, last int) (s *dataset.Split, lastClasses int) {
	places := make([]int, len(rows))
	for i, r := range rows {
		places[i] = r.place
	}
	s = all.Select(places)
	s.Root, s.Classes = filepath.FromSlash(path.Clean(cmp.Or(root, "/"))), nil
	for _, section := range [][2]int{{0, len(rows) - last}, {len(rows) - last, len(rows)}} {
		numbers := map[string]int{}
		for _, r := range slices.SortedStableFunc(slices.Values(rows[section[0]:section[1]]), order) {
			if _, has := numbers[r.label]; !has {
				numbers[r.label] = len(s.Classes)
				s.Classes = append(s.Classes, r.label)
			}
		}
		for i := section[0]; i < section[1]; i++ {
			s.Images[i] = rows[i].Image
			s.Images[i].Class = numbers[rows[i].label]
		}
		lastClasses = len(numbers)
	}
	return s, lastClasses
}
