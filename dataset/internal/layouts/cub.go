package layouts

import (
	"fmt"
	"io"
	"maps"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/metrixml/metrix/dataset/internal/phrase"
	"github.com/metrixml/metrix/dataset/internal/rows"
	"github.com/metrixml/metrix/internal/message/errprefix"
)

// The layout of CUB-200-2011: images.txt with lines "image_id path", image_class_labels.txt with
// lines "image_id class_id", classes.txt with lines "class_id name", and the images under images/.
// train_test_split.txt splits every class for classification and is not used.
const (
	CUBFolder  = "CUB_200_2011"
	CUBImages  = "images.txt"
	CUBLabels  = "image_class_labels.txt"
	CUBClasses = "classes.txt"
)

// hasCUB reports whether a folder has the two index files that this layout needs.
func (r Reader) hasCUB(dir string) bool {
	return r.IsFile(filepath.Join(dir, CUBImages)) && r.IsFile(filepath.Join(dir, CUBLabels))
}

// listCUB adds the images to the survey d, in the order of their ids. Without classes.txt, a class is named by its number.
func (r Reader) listCUB(d *Survey) error {
	root := d.Root
	paths, err := r.readNumbered(filepath.Join(root, CUBImages), "image id", rows.CheckPath)
	if err != nil {
		return err
	}
	checkClassID := func(text string) error {
		_, rest, err := cutNumber(text, "class id", 1) // The ids begin at 1.
		if err == nil && rest != "" {
			err = fmt.Errorf("%q follows the class id; a line is \"image_id class_id\"", phrase.Clip(rest))
		}
		return err
	}
	labels, err := r.readNumbered(filepath.Join(root, CUBLabels), "image id", checkClassID)
	if err != nil {
		return err
	}
	var names map[int64]string
	if file := filepath.Join(root, CUBClasses); r.IsFile(file) {
		if names, err = r.readNumbered(file, "class id", nil); err != nil {
			return err
		}
	}
	var items []rows.Row
	for _, id := range slices.Sorted(maps.Keys(paths)) {
		// All labels are numbers by now, so the parsing fails only for an image without one.
		class, err := strconv.ParseInt(labels[id], 10, 64)
		if err != nil || len(labels) != len(paths) {
			return errprefix.Dataset.Errorf("%s and %s in %s do not list the same images; unpack the whole archive again", CUBImages, CUBLabels, root)
		}
		items = append(items, rows.Row{Path: paths[id], Class: numbered(class, names)})
	}
	d.addHalves("images", items)
	return nil
}

// readNumbered reads a file of lines "number text" with unique numbers of 1 or more. what names the number in errors, and check,
// which may be nil, validates each text.
func (r Reader) readNumbered(file, what string, check func(text string) error) (map[int64]string, error) {
	out := map[int64]string{}
	err := r.readLinesOf(file, func(text string) error {
		n, rest, err := cutNumber(text, what, 1)
		if err != nil {
			return err
		}
		if rest == "" {
			return fmt.Errorf("nothing follows the %s %d", what, n)
		}
		if out[n] != "" {
			return fmt.Errorf("%s %d is a duplicate; ids must be unique", what, n)
		}
		out[n] = rest
		if check != nil {
			return check(rest)
		}
		return nil
	})
	if err == nil && len(out) == 0 {
		err = fmt.Errorf("%s:1: %w", file, io.ErrUnexpectedEOF)
	}
	return out, err
}

// addHalves adds the images below a folder of a benchmark that is published without splits for metric learning. The first half of
// its classes will train, and the paths of both splits will be relative to folder.
func (d *Survey) addHalves(folder string, items []rows.Row) {
	d.add("", folder, items) // The rows get no part.
	d.bases = []string{folder}
	d.policy.Halves = true
}
