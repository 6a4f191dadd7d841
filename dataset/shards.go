package dataset

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/metrixml/metrix/dataset/internal/codec"
	"github.com/metrixml/metrix/internal/storage/archive"
)

// Shards are archives or Parquet files that make one set together. Their names say the split: data/train-00000-of-00004.parquet.

var (
	numberedShard = regexp.MustCompile(`(?i)(\d{3}|-of-.*)\.(tar|tar\.gz|tgz|parquet)$`)
	letters       = regexp.MustCompile(`\pL+`)
)

// shardsIn returns the shards below a folder that is no set in another way: it has no table or index, and no images, except for the
// figures of a README beside numbered shards.
func (t fileTree) shardsIn(dir string) (shards []string) {
	const figures = 10
	if _, inside, _, _ := archive.Holder(dir); inside != "" || t.tableIn(dir) != "" {
		return nil
	}
	var tables []string
	images := 0
	t.walk(dir, func(file string) bool {
		switch {
		case archive.IsParquet(file):
			tables = append(tables, file)
		case archive.Is(file):
			shards = append(shards, file)
		case codec.IsImageName(file) || codec.Sniff(t.head(file)) != nil:
			images++
		case t.isFolder(file): // a link
			images += figures + 1
		}
		return images <= figures
	})
	if images > figures || images > 0 && !slices.ContainsFunc(slices.Concat(shards, tables), numberedShard.MatchString) {
		return nil
	}
	if l, _, err := t.find(dir, LayoutAuto); l != nil || err != nil {
		return nil
	}
	if images+len(shards) == 0 || slices.ContainsFunc(tables, t.storesImages) {
		return tables
	}
	return shards
}

// partIn returns the part that a word of a path names; "" if none does. The outermost folder decides, by its last such word.
func partIn(name string) (part string) {
	for folder := range strings.SplitSeq(name, "/") {
		for _, word := range letters.FindAllString(folder, -1) {
			part = cmp.Or(partOf(word), part)
		}
		if part != "" {
			break
		}
	}
	return part
}

// openShards opens the shards at or below root. all is that of openTable.
func (r opener) openShards(root string, shards []string, all bool) (*Set, error) {
	set := &Set{tree: r.tree, Name: baseName(root), Root: root, Layout: LayoutTable}
	if root == shards[0] {
		set.Root = filepath.Dir(root)
	}
	read := r.readArchives
	if archive.IsParquet(shards[0]) {
		read = r.readParquetShards
	}
	for i := range shards {
		rel, _ := filepath.Rel(set.Root, shards[i]) // it lies below
		shards[i] = filepath.ToSlash(rel)
	}
	set.noteMissing(shards)
	items, err := read(set, shards, all)
	if root == set.Root {
		set.notePassed(root, shards...)
	}
	if err == nil {
		err = set.arrange(set.Root, items, all)
	}
	return set, err
}

// readParquetShards returns the rows of Parquet files, and sets the layout if they are a benchmark.
func (r opener) readParquetShards(set *Set, shards []string, all bool) (items []item, err error) {
	var numbers tableNumbers
	var unlabelled error
	var others, classes []string
	first := map[string]string{} // by name
	for _, shard := range shards {
		file := filepath.Join(set.Root, shard)
		table, err := r.tree.Table(file)
		if err != nil {
			return nil, fmt.Errorf("dataset: %w", err)
		}
		if table.Image == "" {
			others = append(others, shard)
			continue
		}
		if other := first[path.Base(shard)]; other != "" && partIn(path.Base(shard)) != "" {
			return nil, fmt.Errorf("dataset: %s holds more than one dataset (%s and %s); give the folder of one", set.Root, other, shard)
		}
		if first[path.Base(shard)] = shard; len(first) == 1 {
			r.Reading, classes = r.asBenchmark(table)
			set.Layout = r.Layout
		}
		some, err := r.readTable(set, file, &numbers, all)
		if isUnlabelled(err) {
			unlabelled = err
			set.noteUnlabelled(shard)
		} else if err != nil {
			return nil, err
		}
		part := partIn(shard)
		for _, it := range some {
			it.path, it.part = path.Join(path.Dir(shard), it.path), cmp.Or(it.part, part)
			items = append(items, it)
		}
	}
	if len(items) == 0 {
		return nil, cmp.Or(unlabelled, fmt.Errorf("dataset: the Parquet files in %s (%s) store no images; if one lists their paths, give it in place of the folder", set.Root, firstOf(others)))
	}
	if len(others) > 0 {
		set.note("Parquet files without images are not used: %s", firstOf(others))
	}
	numberClasses(set.Layout, items, classes)
	return items, nil
}

var series = regexp.MustCompile(`^(.*-)\d{5}(-of-(\d{5}))`)

// noteMissing says which series of files, named as on the Hugging Face Hub, are incomplete.
func (s *Set) noteMissing(shards []string) {
	missing := map[string]int{}
	for _, shard := range shards {
		if found := series.FindStringSubmatch(shard); found != nil {
			name := found[1] + "*" + found[2]
			if _, known := missing[name]; !known {
				missing[name], _ = strconv.Atoi(found[3]) // digits
			}
			missing[name]--
		}
	}
	for _, name := range slices.Sorted(maps.Keys(missing)) {
		if missing[name] > 0 {
			s.note("%s of %s missing; give the folder of a complete download", count(missing[name], "file", "files"), name+word(missing[name], " is", " are"))
		}
	}
}

// readArchives returns the images of archives, with the classes of their label files, or else of their paths inside.
func (r opener) readArchives(set *Set, shards []string, _ bool) ([]item, error) {
	var paths, inside, parts []string
	for _, shard := range shards {
		if l, _, _ := r.tree.find(filepath.Join(set.Root, shard), LayoutAuto); l != nil {
			return nil, fmt.Errorf("dataset: %s holds several archives, and %s has the layout %s; give that one, or unpack all that belong together", set.Root, shard, l.Name)
		}
		some, err := set.listImages(set.Root, shard)
		if err != nil {
			return nil, err
		}
		for _, p := range some {
			name, part := p[len(shard)+1:], partIn(shard)
			if folder, rest, _ := strings.Cut(name, "/"); strings.Contains(rest, "/") && (partOfFolder(folder) != "" || strings.HasPrefix(path.Base(shard), folder+".")) {
				name, part = rest, cmp.Or(partOfFolder(folder), part)
			}
			paths, inside, parts = append(paths, p), append(inside, name), append(parts, part)
		}
	}
	if r.Pattern == "" && !slices.Contains([]string{LayoutFolder, LayoutNested, LayoutNames}, r.Layout) {
		if items, extension, err := r.readLabelFiles(set.Root, paths); extension != "" || err != nil {
			set.ambiguity = fmt.Sprintf(fromLabelFiles, extension)
			return items, err
		}
	}
	labels, err := set.chooseLabeller(r.Reading, slices.Sorted(slices.Values(inside)))
	if err != nil {
		return nil, err
	}
	items := make([]item, len(paths))
	for i := range items {
		found, _ := labels.label(".", inside[i:i+1])
		copy(items[i:], found)
		items[i].path, items[i].part = paths[i], parts[i]
	}
	set.notes = append(set.notes, repeatedClasses(items))
	return items, nil
}

// arrange makes the splits of images whose paths begin at root. It sorts them as if each class were a folder, so that a run does not
// depend on how they were sharded. all keeps images without a label or a split.
func (s *Set) arrange(root string, items []item, all bool) error {
	leaveOut := func(why string, unwanted func(item) bool) {
		if i, n := slices.IndexFunc(items, unwanted), len(items); i >= 0 && !all {
			first := items[i].path
			items = slices.DeleteFunc(items, unwanted)
			s.note("%s left out %s, such as %s", count(n-len(items), "image is", "images are"), why, first)
		}
	}
	if leaveOut("without a label", func(it item) bool { return it.class.name == "" }); len(items) == 0 {
		return fmt.Errorf("dataset: %s holds no image with a label; put a .cls file beside each image, or each class into a folder; %s", root, s.LeftOut())
	}
	if slices.ContainsFunc(items, func(it item) bool { return it.part != "" }) {
		leaveOut("without a split (train, val or test) in the path", func(it item) bool { return it.part == "" })
	}
	dropOnlyPart(items)
	numberRows(items, all)
	halves := s.Layout == LayoutCUB || s.Layout == LayoutCars
	for i := 0; halves && i < len(items); i++ {
		items[i].part = "" // the splits for classification
	}
	if s.Layout != LayoutSOP {
		slices.SortStableFunc(items, func(a, b item) int {
			return cmp.Or(a.class.compare(b.class), strings.Compare(path.Base(a.path), path.Base(b.path)))
		})
	}
	if err := s.place(root, items); err != nil && (!all || s.Train == nil) {
		return fmt.Errorf("dataset: %s: %w", root, err)
	}
	s.Halved = s.Halved && !halves
	if halves {
		published, _ := PublishedCounts(s.Layout) // Both layouts are benchmarks.
		s.note("this is read as %s: its splits are merged, and the first half of the classes trains", published.Name)
	}
	return nil
}
