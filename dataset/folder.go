package dataset

import (
	"cmp"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/metrixml/metrix/dataset/internal/codec"
	"github.com/metrixml/metrix/dataset/internal/earlier"
)

// openFolder opens images whose classes are in their paths: under train/ and test/ (or query/ and gallery/), or all in root, of
// which the first half of the sorted classes (the larger half of an odd number) is the training split. The classes under val/,
// if there is one beside train/, are the last of the training split, see HoldOut.
// lenient is Set.lenient.
func (r opener) openFolder(root string, lenient bool) (*Set, error) {
	set := &Set{tree: r.tree, Name: baseName(root), Root: root, lenient: lenient}
	err := set.openClasses(r.Reading)
	passed := set.passed
	if r.detects() || r.Label != "" {
		if set, err = set.orTable(r, root, err); set != nil && set.Layout != LayoutTable {
			set, err = set.orLabelFiles(r, err)
		}
		if set == nil {
			return nil, err
		}
	}
	set.passed = passed
	if set.notePassed(root); err == nil {
		return set, nil
	}
	if text := set.LeftOut(); text != "" {
		err = fmt.Errorf("%w; %s", err, text)
	}
	return nil, r.tree.withArchives(err, root)
}

// splitFolders is what Set.Corrections calls the reading of splits from folders with other names than train, val and test.
const splitFolders = "split folders"

func (s *Set) openClasses(r Reading) error {
	if !r.Legacy {
		s.unwrap()
	}
	folders, err := s.tree.findParts(s.Root, r.Legacy)
	if err != nil {
		return err
	}
	if len(folders) == 0 {
		return s.openWhole(r)
	}
	if folders[partQuery] != "" {
		delete(folders, partTest)
	} else if folders[partTest] == "" {
		folders[partTest], folders[partVal] = folders[partVal], "" // what chooses the model is then what tests it
	}
	train, val, test := folders[partTrain], folders[partVal], cmp.Or(folders[partTest], folders[partQuery])
	loose := ""
	if !r.Legacy {
		loose = s.listUnlabelled()
	}
	if test == "" && loose == "" || train == "" && (folders[partQuery] == "" || !s.lenient) {
		missing := map[bool]string{true: partTest, false: partTrain}[test == ""]
		return fmt.Errorf("dataset: %s is missing; %s needs both train and test, each with one folder per class", filepath.Join(s.Root, missing), s.Root)
	}
	if train != partTrain || test != partTest && test != "" || val != "" && val != partVal {
		s.corrected = append(s.corrected, splitFolders)
	}
	s.noteUnused(train, test, folders[partGallery], val, loose)

	// Paths begin at the folder of a split, or at the root if it has two.
	trainRoot, testRoot := s.Root, s.Root
	if val == "" && train != "" {
		trainRoot, folders[partTrain] = filepath.Join(s.Root, train), "."
	}
	if folders[partQuery] == "" && test != "" {
		testRoot, folders[partTest] = filepath.Join(s.Root, test), "."
	}
	items := map[string][]item{}
	var labels *labeller // the first part decides for all
	for _, part := range []string{partTrain, partVal, partTest, partGallery, partQuery} {
		root, below := testRoot, folders[part]
		if part == partTrain || part == partVal {
			root = trainRoot
		}
		if below == "" {
			continue
		}
		if items[part], labels, err = s.listLabelled(r, labels, root, below); err != nil {
			return err
		}
		dir := filepath.Join(root, below)
		if (part == partVal || part == partTest) && !r.Legacy && unlabelled(items[part], items[partTrain]) && s.tree.holdsImages(dir) {
			s.noteUnlabelled(dir)
			s.setAside(asideRows{dir: dir, folder: true, part: part})
			items[part] = nil
		} else if len(items[part]) == 0 && part != partVal {
			return fmt.Errorf("dataset: %s holds no folder with images; it must hold one folder per class, or %s", dir, otherLayouts)
		}
	}
	if len(items[partTest])+len(items[partQuery]) == 0 {
		if len(items[partVal]) == 0 {
			s.Halved = true
			return s.halve(trainRoot, items[partTrain])
		}
		items[partTest], items[partVal], testRoot = items[partVal], nil, trainRoot
	}
	if s.Layout == LayoutNested && !r.Legacy {
		for _, part := range []string{partVal, partTest} {
			s.matchMoved(items[partTrain], items[part])
		}
	}
	s.Train = newTraining(trainRoot, items[partTrain], items[partVal])
	s.Test = newSplit(testRoot, slices.Concat(items[partQuery], items[partGallery], items[partTest]))
	s.Test.QueryImages = len(items[partQuery])
	return nil
}

// otherLayouts ends the refusal of a folder whose labels are not found.
const otherLayouts = "give a CSV table with the columns path and label, or say with --pattern where file names have the class"

// unlabelled reports whether the images of a split have no usable labels: none, or all one such as unknown or images, which
// only lets torchvision's ImageFolder load them.
func unlabelled(items, train []item) bool {
	classes := classesOf(items)
	if len(classes) != 1 {
		return len(classes) == 0
	}
	name := strings.ToLower(classes[0].name)
	dummy := placeholder.MatchString(name) || partOfFolder(name) != "" || slices.Contains([]string{"images", "imgs", "img", "data", "all"}, name)
	return dummy && !slices.ContainsFunc(train, func(it item) bool { return it.class == classes[0] })
}

func (s *Set) noteUnlabelled(split string) {
	s.note("the images in %s have no labels, so they are neither trained on nor scored", split)
}

// openWhole opens a folder without splits.
func (s *Set) openWhole(r Reading) error {
	items, _, err := s.listLabelled(r, nil, s.Root, ".")
	if err != nil {
		return err
	}
	if !r.Legacy {
		items = s.withoutUnlabelledFolder(items, earlier.Of(r.Version))
	}
	if len(classesOf(items)) < 2 {
		return fmt.Errorf("dataset: %s holds neither two or more class folders nor a public benchmark; "+
			"put the images of each class into a folder, %s; or search them without classes (metrix embed)", s.Root, otherLayouts)
	}
	s.noteInnerSplits(items)
	s.Halved = true
	return s.halve(s.Root, items)
}

// unwrap moves the root down through wrapper folders: the only folder with images, or the only one with splits among a few, such
// as dataset/ beside the figures of a README.
func (s *Set) unwrap() {
	const (
		mostDepth  = 8 // which also ends circles of links
		mostBeside = 3
	)
	for range mostDepth {
		entries, err := s.tree.ReadDir(s.Root)
		if parts, _ := s.tree.findParts(s.Root, false); err != nil || len(parts) > 1 {
			return // who lists the classes meets the error, too
		}
		var filled, divided []string
		loose := 0
		for _, e := range entries {
			switch dir := filepath.Join(s.Root, e.Name()); {
			case hidden(e.Name()):
			case !s.tree.isFolder(dir):
				if codec.IsImageName(e.Name()) {
					loose++
				}
			case s.tree.holdsAnyImage(dir):
				filled = append(filled, e.Name())
				if parts, _ := s.tree.findParts(dir, false); len(parts) > 1 {
					divided = append(divided, e.Name())
				}
			}
			if loose > mostBeside || len(filled) > mostBeside {
				return
			}
		}
		if len(filled) > 1 {
			filled = divided
		}
		if len(filled) != 1 {
			return
		}
		s.noteUnused(filled[0])
		s.Root = filepath.Join(s.Root, filled[0])
	}
}

// holdsAnyImage is holdsImages of a folder or a link to one, which also knows images without an extension.
func (t fileTree) holdsAnyImage(dir string) bool {
	if t.holdsImages(dir + string(filepath.Separator)) {
		return true
	}
	paths, err := (&Set{tree: t, Root: dir}).listImages(dir, ".")
	return err != nil || len(paths) > 0
}

// findParts returns the folders of root that hold parts of a set. train and test are always meant as such; other names for
// them could be those of classes, and count where there are two parts. query and gallery count together, also inside test.
func (t fileTree) findParts(root string, legacy bool) (map[string]string, error) {
	parts, err := t.partsIn(root, partOf, partTrain, partTest, partVal)
	if err != nil {
		return nil, err
	}
	if !legacy && (parts[partTrain] == "" || len(parts) < 2) {
		if loose, _ := t.partsIn(root, partOfFolder, partTrain, partTest, partVal, partQuery, partGallery); loose[partTrain] != "" && len(loose) > 1 {
			if loose[partQuery] != "" { // as in VeRi-776, whose gallery is image_test
				loose[partGallery] = cmp.Or(loose[partGallery], loose[partTest])
			}
			if loose[partQuery] == "" || loose[partGallery] == "" {
				delete(loose, partQuery)
				delete(loose, partGallery)
			}
			if len(loose) > 1 {
				return loose, nil
			}
		}
	}
	for _, below := range []string{".", parts[partTest]} {
		if legacy || below == "" {
			break
		}
		if pair, _ := t.partsIn(filepath.Join(root, below), partOf, partQuery, partGallery); len(pair) == 2 {
			parts[partQuery], parts[partGallery] = path.Join(below, pair[partQuery]), path.Join(below, pair[partGallery])
			return parts, nil
		}
	}
	for _, only := range parts {
		if len(parts) == 1 && !t.holdsFolder(filepath.Join(root, only)) {
			return nil, nil // a class of this name, such as that of trains
		}
	}
	if parts[partTrain] != partTrain && parts[partTest] != partTest && (parts[partTrain] == "" || len(parts) < 2) {
		return nil, nil
	}
	return parts, nil
}

// partsIn returns the folders of root whose names mean some parts.
func (t fileTree) partsIn(root string, partOf func(name string) string, wanted ...string) (map[string]string, error) {
	entries, err := t.ReadDir(root)
	if err != nil {
		return nil, fmt.Errorf("dataset: list %s: %w", root, err)
	}
	parts := map[string]string{}
	for _, e := range entries {
		part := partOf(e.Name())
		if !slices.Contains(wanted, part) || !t.isFolder(filepath.Join(root, e.Name())) {
			continue
		}
		switch other := parts[part]; {
		case other == "" || e.Name() == part:
			parts[part] = e.Name()
		case other != part:
			return nil, fmt.Errorf("dataset: %s holds both %s and %s, which mean the same; put their classes into one folder %s", root, other, e.Name(), part)
		}
	}
	return parts, nil
}

func (t fileTree) holdsFolder(dir string) bool {
	entries, err := t.ReadDir(dir)
	return err != nil || slices.ContainsFunc(entries, func(e os.DirEntry) bool { return !hidden(e.Name()) && t.isFolder(filepath.Join(dir, e.Name())) })
}

// noteUnused says which folders with images lie beside the parts of the set.
func (s *Set) noteUnused(parts ...string) {
	entries, err := s.tree.ReadDir(s.Root)
	if err != nil {
		return // who lists the parts meets it, too
	}
	var names []string
	for _, e := range entries {
		used := slices.ContainsFunc(parts, func(p string) bool { return p == e.Name() || path.Dir(p) == e.Name() })
		if !hidden(e.Name()) && !used && s.tree.holdsImages(filepath.Join(s.Root, e.Name())) {
			names = append(names, e.Name())
		}
	}
	if len(names) > 0 {
		s.note("images beside %s are neither trained on nor tested: %s", firstOf(slices.DeleteFunc(parts, func(p string) bool { return p == "" })), firstOf(names))
	}
}

// note adds a sentence to what LeftOut says.
func (s *Set) note(format string, args ...any) {
	s.notes = append(s.notes, fmt.Sprintf(format, args...))
}

// firstOf lists a few names and the number of the others.
func firstOf(names []string) string { return firstOfSome(names, 0) }

const fewNames = 5

// firstOfSome is firstOf for a list that lacks its last names.
func firstOfSome(names []string, lacking int) string {
	shown := names[:min(len(names), fewNames)]
	others := len(names) - len(shown) + lacking
	if others == 0 {
		return strings.Join(shown, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(shown, ", "), others)
}
