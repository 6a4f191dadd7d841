package dataset

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/metrixml/metrix/internal/registry"
	"github.com/metrixml/metrix/internal/storage/disk"
)

// Layout is a way to lay out a set, which its files give away.
type Layout struct {
	// Name is what a recipe calls it.
	Name string
	// Usual is the name of the folder that the published archive unpacks to; it may be "".
	Usual string
	// Has tells whether dir is the root of such a set. Open reads its indexes, not the images, and sets Name,
	// Root, Layout and both splits, whose order follows from the files alone.
	Has  func(dir string) bool
	Open func(dir string) (*Set, error)
	// Marks names the files that Has looks for, Advice says which folder to give, for messages.
	Marks, Advice string
}

var added registry.List[Layout]

// Register adds a layout to those that recipes can name. A program does it before anything else; a name that
// is taken is a panic.
func Register(l Layout) { added.Add("layout", l.Name, Layouts(), l) }

// layouts returns the layouts in the order in which LayoutAuto tries them.
func (t fileTree) layouts() []Layout {
	return append([]Layout{
		{LayoutSOP, sopFolder, t.hasSOP, t.openSOP, sopTrain,
			"give the folder " + sopFolder + " or its parent"},
		{LayoutCUB, cubFolder, t.hasCUB, t.openCUB, cubImages + " and " + cubLabels,
			"give the folder " + cubFolder + " or its parent"},
		{LayoutCars, "", t.hasCars, t.openCars, carsIndex + " or " + carsFolder,
			"give the folder that holds both"},
		{LayoutInShop, inShopFolder, t.hasInShop, t.openInShop, inShopIndex,
			"give the folder that holds Eval and Img, or the file and img"},
		{LayoutMarket, marketFolder, t.hasMarket, t.openMarket, marketTrain + " and " + marketGallery,
			"give the folder " + marketFolder + " or its parent"},
		{LayoutOmniglot, "", t.hasOmniglot, t.openOmniglot, "one-shot runs or " + omniglotTest,
			"unpack " + omniglotTrain + " and " + omniglotRuns + " into one folder"},
	}, added.All()...)
}

// Layouts returns the names that Open takes.
func Layouts() []string {
	names := []string{LayoutAuto}
	for _, l := range (fileTree{}).layouts() {
		names = append(names, l.Name)
	}
	return append(names, LayoutFolder, LayoutPack, LayoutNested, LayoutNames, LayoutTable)
}

// labelsInPaths reports whether a layout has the classes in the names of folders or files.
func labelsInPaths(layout string) bool {
	return layout == LayoutFolder || layout == LayoutNested || layout == LayoutNames
}

// find returns the published layout of the set at path, and its root: path itself, else its only subfolder
// that is such a set, or the one with the usual name. With LayoutAuto there may be none.
func (t fileTree) find(path, name string) (found *Layout, root string, err error) {
	wanted := slices.DeleteFunc(t.layouts(), func(l Layout) bool { return name != LayoutAuto && name != l.Name })
	if i := slices.IndexFunc(wanted, func(l Layout) bool { return l.Has(path) }); i >= 0 {
		return &wanted[i], path, nil
	}
	entries, err := t.ReadDir(path)
	if err != nil {
		return nil, "", fmt.Errorf("dataset: list %s: %w", path, err)
	}
	for i := range wanted {
		l := &wanted[i]
		usual := l.Usual != "" && l.Has(filepath.Join(path, l.Usual))
		for _, e := range entries {
			dir := filepath.Join(path, e.Name())
			if hidden(e.Name()) || !t.isFolder(dir) || usual && e.Name() != l.Usual || !l.Has(dir) {
				continue
			}
			if found != nil {
				return nil, "", fmt.Errorf("dataset: %s holds more than one dataset (%s and %s); give one of them, or combine them with %s",
					path, filepath.Base(root), e.Name(), combineAdvice(root, dir))
			}
			found, root = l, dir
		}
	}
	if found == nil && name != LayoutAuto {
		return nil, "", fmt.Errorf("dataset: %s holds no %s, nor does a folder in it; %s, or take layout auto for images of another kind",
			path, wanted[0].Marks, wanted[0].Advice)
	}
	return found, root, nil
}

func (t fileTree) isFile(path string) bool {
	info, err := t.Stat(path)
	return err == nil && info.Mode().IsRegular()
}

// checkFolder says in one sentence why path cannot hold a set.
func checkFolder(path string) error {
	if path == "" {
		return errors.New("dataset: no path given; give the folder of the images")
	}
	info, err := os.Stat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist) && errNoShard(path) != nil:
		return errNoShard(path)
	case errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("dataset: %s does not exist; give the folder that holds %s, another public benchmark or "+
			"one folder per class, or generate a dataset with `metrix data synth`", path, sopTrain)
	case err != nil:
		return fmt.Errorf("dataset: open %s: %w", path, err)
	case !info.IsDir() && isArrow(path):
		return errArrow(path)
	case !info.IsDir():
		if err := disk.CheckPlain(path); err != nil {
			return fmt.Errorf("dataset: %w", err)
		}
		return fmt.Errorf("dataset: %s is a file, not a folder; unpack it if it is an archive, and save it as .csv if it is a table", path)
	}
	return nil
}

// openIndexFile opens a text or MATLAB index, and says what to do where it is missing.
func (t fileTree) openIndexFile(file string) (io.ReadCloser, error) {
	f, _, err := t.Open(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("dataset: %s is missing; unpack the whole archive", file)
	}
	if err != nil {
		return nil, fmt.Errorf("dataset: open index: %w", err)
	}
	return f, nil
}
