package layouts

import (
	"errors"
	"io"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/metrixml/metrix/dataset/internal/phrase"
	"github.com/metrixml/metrix/internal/message/errprefix"
	"github.com/metrixml/metrix/internal/message/progress"
)

// Indexed is a layout that can be recognised from its files, such as the index of a benchmark. The exported fields are as in
// dataset.Layout: Usual is the usual name of the dataset's folder, and Has reports whether a folder has the layout. Marks names the
// files that show it, and Advice says what to give instead; both are for the error if it is not found.
type Indexed struct {
	Name, Usual   string
	Has           func(dir string) bool
	list          func(*Survey) error // list adds the rows. It is nil for a registered layout, which makes its own set.
	Marks, Advice string
}

// Known returns the layouts in the order in which Auto tries them. The first line of each has Name, Usual, Has, list and Marks, and
// the second Advice.
func (r Reader) Known() []Indexed {
	return append([]Indexed{
		{SOP, SOPFolder, r.hasSOP, r.listSOP, SOPTrain,
			"give the folder " + SOPFolder + " or its parent"},
		{CUB, CUBFolder, r.hasCUB, r.listCUB, CUBImages + " and " + CUBLabels,
			"give the folder " + CUBFolder + " or its parent"},
		{Cars, "", r.hasCars, r.listCars, CarsIndex + " or " + CarsFolder,
			"give the folder that holds both"},
		{InShop, inShopFolder, r.hasInShop, r.listInShop, InShopIndex,
			"give the folder that holds Eval and Img, or the file and img"},
		{Market, MarketFolder, r.hasMarket, r.listMarket, MarketTrain + " and " + MarketGallery,
			"give the folder " + MarketFolder + " or its parent"},
		{MSMT, "", r.hasMSMT, r.listMSMT, "list_train.txt, list_val.txt, list_query.txt and list_gallery.txt beside train and test",
			"give the folder that holds them"},
		{Omniglot, "", r.hasOmniglot, r.listOmniglot, "one-shot runs or " + omniglotTest,
			"unpack " + omniglotTrain + " and " + omniglotRuns + " into one folder"},
	}, r.Registered...)
}

// find returns the published layout of the set at path, and the set's root. The root is path itself, or else its only subfolder
// that is such a set, or the subfolder with the usual name. name is the layout to look for, or Auto for any. With
// Auto, found may be nil.
func (r Reader) find(path, name string) (found *Indexed, root string, err error) {
	wanted := slices.DeleteFunc(r.Known(), func(l Indexed) bool { return name != Auto && name != l.Name })
	if i := slices.IndexFunc(wanted, func(l Indexed) bool { return l.Has(path) }); i >= 0 {
		return &wanted[i], path, nil
	}
	entries, err := r.ReadDir(path)
	if err != nil {
		return nil, "", errprefix.Dataset.Errorf("list %s: %w", path, err)
	}
	folders := r.Subfolders(path, entries)
	// Listing all subfolders at once speeds up the checks below. That is skipped if one has a usual name: the folders beside a benchmark
	// may be large, and nothing else needs their listings.
	hasUsualName := slices.ContainsFunc(wanted, func(l Indexed) bool { return slices.Contains(folders, l.Usual) })
	if !hasUsualName {
		r.ListTogether(path, folders)
	}
	// The checks may still take long, since a registered layout asks the disk itself.
	checks := len(wanted) * len(folders)
	countChecks := progress.Logged("checks for a benchmark done", checks)
	defer countChecks(checks) // This completes the count after an early return.
	for i := range wanted {
		l := &wanted[i]
		// If the subfolder with the usual name has the layout, the others are not considered for it.
		isInUsualFolder := l.Usual != "" && l.Has(filepath.Join(path, l.Usual))
		for _, folder := range folders {
			if err := r.Folders().Err(); err != nil {
				return nil, "", err
			}
			countChecks(1)
			dir := filepath.Join(path, folder)
			isCandidate := !isInUsualFolder || folder == l.Usual
			if !isCandidate || !l.Has(dir) {
				continue
			}
			if found != nil {
				return nil, "", errprefix.Dataset.Errorf("%s holds more than one dataset (%s and %s); give one of them, or combine them with %s",
					path, filepath.Base(root), folder, phrase.CombineAdvice(root, dir))
			}
			found, root = l, dir
		}
	}
	if found == nil && name != Auto {
		return nil, "", errprefix.Dataset.Errorf("%s holds no %s, nor does a folder in it; %s, or take layout auto for images of another kind",
			path, wanted[0].Marks, wanted[0].Advice)
	}
	return found, root, nil
}

// openIndexFile opens a text or MATLAB index. If the file is missing, the error says what to do.
func (r Reader) openIndexFile(file string) (io.ReadCloser, error) {
	f, _, err := r.Open(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, errprefix.Dataset.Errorf("%s is missing; unpack the whole archive", file)
	}
	if err != nil {
		return nil, errprefix.Dataset.Errorf("open index: %w", err)
	}
	return f, nil
}

// holdsBenchmark reports whether a folder or one of its subfolders has a published layout. An error, such as that for two
// benchmarks, counts as yes.
func (r Reader) holdsBenchmark(dir string) bool {
	l, _, err := r.find(dir, Auto)
	return l != nil || err != nil
}
