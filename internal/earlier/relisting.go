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

// This file rebuilds a run's dataset from its split.json, which lists the paths, labels and boxes of the images in order.
// Today's reader supplies the files with their cameras and groups. A few details are in neither source, such as the numbering
// of the classes. Their possible values are tried until the set has the stored digest.
//
// A pack is a dataset that dataset.Pack has written, and whose images are found by number. A shard is one of the archives of a
// dataset that consists of several. "Listed" images are those of split.json.

// row is an image as today's reader sees it. Its Class is the rank of its class among today's classes of all splits.
type row struct {
	dataset.Image
	label string
	part  string // part is train, val, test, query or gallery, or "" if the dataset has no such division.
	place int    // place is the index among all images, by which a pack finds the image.
}

// These are the orders in which classes may have been numbered.

func byRank(a, b row) int   { return cmp.Compare(a.Class, b.Class) }
func byLabel(a, b row) int  { return strings.Compare(a.label, b.label) }
func asListed(_, _ row) int { return 0 }

// validationFirst is the order of a copy of Stanford Online Products in Parquet files: the validation classes by label, and then
// the other classes by rank.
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

// imageLookup holds all images that today's reader finds, by file.
type imageLookup struct {
	all    *dataset.Split
	byFile map[string][]row // A file has several rows if it has several boxes.
}

// newImageLookup collects the images of everything, which is a dataset opened with all its images; its Rest has those of neither
// split. training is the same dataset opened for training, or nil. Its rows have more details, so they replace the others.
func newImageLookup(everything, training *dataset.Set) imageLookup {
	s := imageLookup{all: everything.Pool(), byFile: map[string][]row{}}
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

// eachRow calls visit with every image of a set and the path of its file.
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

// locate finds listed images, all below one root. The result has no rows if an image is missing. For leftovers, see take.
func (s imageLookup) locate(ctx context.Context, listed []splitfile.Image, leftovers bool) half {
	var fallback half // The fallback has the right names but other contents, which the run then notices.
	// A pack's images are listed as train/PATH and test/PATH, since its splits can have the same paths. The second try cuts that off.
	for _, inPack := range []bool{false, true} {
		pathOf := func(im splitfile.Image) string {
			if _, below, _ := strings.Cut(im.Path, "/"); inPack {
				return below
			}
			return im.Path
		}
		// A root must lead to every image, so three images are enough to find the candidates.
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
			// A root that lacks an image is passed over. Of the others, the first with the right contents wins, or else the first of all.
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

// hasContents reports whether the first files of a half have the listed content hashes, as far as those are known. The names
// alone do not decide, since several folders may have files with the same names.
func (s imageLookup) hasContents(ctx context.Context, h half, listed []splitfile.Image) bool {
	const most = 8
	some, _ := splitOf(s.all, h.root, h.rows[:min(most, len(h.rows))], asListed, 0)
	_, files, err := dataset.NewFiles(ctx, &dataset.Set{Train: some, Test: some.Select(nil)})
	if err != nil {
		return false
	}
	// The empty function is a progress callback. A listed hash of 0 is unknown.
	sums, err := files.Sums(ctx, func() {})
	for i, sum := range sums {
		if listed[i].Sum != 0 && listed[i].Sum != sum {
			return false
		}
	}
	return err == nil
}

// rootsOf returns the folders from which a listed path leads to an image.
func (s imageLookup) rootsOf(listed string) (roots []string) {
	for file, rows := range s.byFile {
		if strings.HasSuffix(file, "/"+listed) {
			names := strings.Split(rows[0].Path, "/")
			roots = append(roots, strings.Join(names[:len(names)-1-strings.Count(listed, "/")], "/"))
		}
	}
	return roots
}

// take returns the row of a listed image. With leftovers, the image may lie in an archive that today's reader no longer
// treats as a shard of the dataset.
func (s imageLookup) take(root, listed string, box image.Rectangle, leftovers bool) (r row, found bool) {
	file := disk.Text(root) + "/" + listed
	rows := s.byFile[file]
	at := slices.IndexFunc(rows, func(r row) bool { return r.Box == box })
	// If the list has no box but today's reader finds some, the run's release did not read them. The file's first row is taken.
	if at < 0 && len(rows) > 0 && box.Empty() {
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
	// inside is empty unless the path leads into an archive on disk. Today's reader gives no camera or group for such an image.
	_, inside, _, _ := archive.Holder(file)
	return row{Image: dataset.Image{Path: listed, Box: box}}, inside != ""
}

// relist rebuilds the set that split.json lists. It returns nil if the dataset was edited.
func (s search) relist(ctx context.Context) *dataset.Set {
	f := s.file
	// The first f.FirstHalf listed images are the training split, and the others are the test split. Neither may be empty.
	if f.FirstHalf <= 0 || f.FirstHalf >= len(f.Images) {
		return nil
	}
	// The dataset is opened twice: with all its images, and as for training.
	everything, err := s.read(ctx, s.verbatim(), true)
	if err != nil {
		return nil
	}
	training, _ := s.read(ctx, s.verbatim(), false) // Today's reader may refuse what the run has read.
	images := newImageLookup(everything, training)
	leftovers := s.recipe.Version < withLastDetection && everything.Layout != dataset.LayoutPack
	train, test := images.locate(ctx, f.Images[:f.FirstHalf], leftovers), images.locate(ctx, f.Images[f.FirstHalf:], leftovers)
	if train.rows == nil || test.rows == nil || s.wasRelabelled(slices.Concat(train.rows, test.rows)) || s.hasOtherSplits(training, test.rows) {
		return nil
	}
	train.relabel(f.Images)
	test.relabel(f.Images[f.FirstHalf:])
	// base supplies all of the set but its splits. The reader's notes would be about today's splits, so they are dropped.
	base := cmp.Or(training, everything).WithoutNotes()
	if base.Layout != dataset.LayoutPack {
		base.Root = cmp.Or(train.root, "/")
	}
	// A candidate is right if it has the stored digest. f.Annotations is a second digest, of the groups and the validation split.
	// f.Own gives a set the labels and groups that split.json stores.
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
		own = cmp.Or(own, f.Own(set)) // If no variant has the run's annotations, the groups in split.json are used.
	}
	return own
}

// annotations returns the variants of a set that the run may have seen: with and without groups and a validation split.
func (s search) annotations(set *dataset.Set) (all []*dataset.Set) {
	validates := map[string]bool{}
	for _, im := range s.file.Images {
		if im.Role == splitfile.Val {
			validates[im.Label] = true
		}
	}
	// The last argument of WithSplits makes that many of the last training classes the validation split.
	for _, set := range []*dataset.Set{set, set.WithSplits(set.Train, set.Test, min(len(validates), len(set.Train.Classes)))} {
		if !isFirst(s.recipe) {
			all = append(all, set)
		}
		all = append(all, changeImages(set, withoutGroup))
	}
	return all
}

// hadOtherDetection reports whether the run read its dataset by other rules than those of 0.7.0. The protocol legacy had its
// own rules in every release, and a run inherited that protocol from its parent.
func (s search) hadOtherDetection() bool {
	return s.recipe.Version < withLastDetection || s.recipe.WasLegacy()
}

// wasRelabelled reports whether today's labels of the listed images show that the dataset was edited. A changed rule of the
// reader differs from an edit in that it renames whole classes.
func (s search) wasRelabelled(rows []row) bool {
	classes, keeps, loses := map[string]bool{}, map[string]bool{}, map[string]bool{}
	for _, im := range s.file.Images {
		classes[dataset.CanonicalLabel(im.Label)] = true
	}
	// It is an edit if an image has moved to another of the run's classes, if a label has changed that the reader cannot have
	// renamed, or if only some images of a class have another label.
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

// hasOtherSplits reports whether images were added to the given splits of a run, or moved between them. It checks only runs
// that read their dataset as 0.7.0 did, since no later rule of the reader has that effect on them.
func (s search) hasOtherSplits(today *dataset.Set, test []row) bool {
	if today == nil || s.hadOtherDetection() || wasHalved(s.file, today) {
		return false
	}
	trains := func(r row) bool { return r.part == splitfile.Train || r.part == splitfile.Val }
	return today.Halved || len(today.Train.Images) > s.file.FirstHalf || len(today.Test.Images) > len(test) || slices.ContainsFunc(test, trains)
}

// candidates yields the sets that the run may have made of two halves, the likeliest first. They differ in the numbering of
// the classes, the roots, the numbers of validation and query images, and the presence of cameras.
func (s search) candidates(base *dataset.Set, all *dataset.Split, train, test half) iter.Seq[*dataset.Set] {
	// The validation images end the first half. The guesses of their number are: as many as today's reader finds, none, and as
	// many as had the role val in the run.
	validating := slices.Compact([]int{
		trailing(train.rows, func(i int) bool { return train.rows[i].part == splitfile.Val }),
		0,
		trailing(train.rows, func(i int) bool { return s.file.Images[i].Role == splitfile.Val }),
	})
	// The queries begin the second half, and the gallery ends it. The guesses of the number of queries are: as many as today's
	// reader finds, none, and all images before the final stretch that is sorted by label.
	gallery := trailing(test.rows, func(i int) bool { return test.rows[i].part != "query" })
	sorted := trailing(test.rows, func(i int) bool { return i+1 == len(test.rows) || byLabel(test.rows[i], test.rows[i+1]) <= 0 })
	// The remainder turns a split without a gallery, in which every image is a query, into 0 queries.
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

// trailing counts the consecutive rows at the end whose indices satisfy a condition.
func trailing(rows []row, satisfies func(i int) bool) (count int) {
	for count < len(rows) && satisfies(len(rows)-1-count) {
		count++
	}
	return count
}

// narrowings returns a variant of a half for each root that holds all its images, from its own root downwards.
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

// splitOf makes a split of some rows, whose files are in all. It numbers their classes by order, except that the classes of
// rows[len(rows)-last:] come after the others. lastClasses is the number of those final classes.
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
