package layouts

import (
	"fmt"
	"maps"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/metrixml/metrix/dataset/internal/phrase"
	"github.com/metrixml/metrix/dataset/internal/rows"
	"github.com/metrixml/metrix/internal/message/errprefix"
)

// The layout of the In-Shop Clothes Retrieval Benchmark of DeepFashion: an index whose first line is
// the number of images, whose second is a header, and whose others are "image_name item_id
// evaluation_status", the last being train, query or gallery. Image names begin with img/.
const (
	inShopFolder = "In-shop Clothes Retrieval Benchmark"
	InShopIndex  = "list_eval_partition.txt"
	InShopHeader = "image_name item_id evaluation_status"
	InShopImages = "img"
)

// inShopIndexes are where the index may lie: in the published folder, or beside the images.
func inShopIndexes(root string) []string {
	return []string{
		filepath.Join(root, "Eval", InShopIndex), filepath.Join(root, InShopIndex),
		filepath.Join(root, "Anno", InShopIndex),
	}
}

func (r Reader) hasInShop(dir string) bool {
	return slices.ContainsFunc(inShopIndexes(dir), r.IsFile)
}

func (r Reader) listInShop(d *Survey) error {
	root := d.Root
	indexes := inShopIndexes(root)
	items, err := r.parseInShop(indexes[slices.IndexFunc(indexes, r.IsFile)])
	if err != nil {
		return err
	}
	for _, name := range InShopParts() {
		if !slices.ContainsFunc(items, func(it rows.Row) bool { return it.Part == name }) {
			return errprefix.Dataset.Errorf("%s in %s lists no image as %s; unpack the whole archive again", InShopIndex, root, name)
		}
	}
	images, err := r.inShopRoot(root)
	if err != nil {
		return err
	}
	// The kinds of clothes are the super classes, numbered from 1 in the order of their names.
	categories := map[string]int{}
	for _, it := range items {
		categories[category(it)] = 0
	}
	for i, name := range slices.Sorted(maps.Keys(categories)) {
		categories[name] = 1 + i
	}
	for i := range items {
		items[i].Super = categories[category(items[i])]
	}
	// bases has the folder to which the paths of the splits are relative. The empty part leaves each row the part that it has.
	d.bases = []string{relative(root, images)}
	d.add("", d.bases[0], items)
	return nil
}

// InShopParts returns the parts that the index of In-Shop names.
func InShopParts() []string { return []string{rows.PartTrain, rows.PartQuery, rows.PartGallery} }

// inShopRoot returns the folder in which img lies: Img as published, or the root itself.
func (r Reader) inShopRoot(root string) (string, error) {
	for _, dir := range []string{filepath.Join(root, "Img"), root} {
		if r.IsFolder(filepath.Join(dir, InShopImages)) {
			return dir, nil
		}
	}
	return "", errprefix.Dataset.Errorf("%s holds neither Img/%s nor %s; unpack img.zip in its folder Img", root, InShopImages, InShopImages)
}

func (r Reader) parseInShop(file string) ([]rows.Row, error) {
	var (
		items    []rows.Row
		total    int64
		isListed = map[string]bool{}
		line     int
	)
	err := r.readLinesOf(file, func(text string) (err error) {
		line++
		switch line {
		case 1:
			var rest string
			total, rest, err = cutNumber(text, "number of images", 1)
			if err == nil && rest != "" {
				err = fmt.Errorf("the first line is %q; it must be the number of images", phrase.Clip(text))
			}
			return err
		case 2:
			if strings.Join(strings.Fields(text), " ") != InShopHeader {
				return fmt.Errorf("the second line is %q; it must be the header %q", phrase.Clip(text), InShopHeader)
			}
			return nil
		}
		it, err := parseItem(text)
		if err == nil && isListed[it.Path] {
			err = fmt.Errorf("image %q is a duplicate; an image has one line", phrase.Clip(it.Path))
		}
		isListed[it.Path] = true
		items = append(items, it)
		return err
	})
	if err == nil && int64(len(items)) != total {
		err = errprefix.Dataset.Errorf("%s lists %d images and says that it lists %d; unpack the whole archive again", file, len(items), total)
	}
	return items, err
}

func parseItem(text string) (rows.Row, error) {
	f := strings.Fields(text)
	if len(f) != 3 {
		return rows.Row{}, fmt.Errorf("the line has %d words; it must be %q", len(f), InShopHeader)
	}
	name, item, status := f[0], f[1], f[2]
	if !slices.Contains(InShopParts(), status) {
		return rows.Row{}, fmt.Errorf("the evaluation status is %q; it must be %s", phrase.Clip(status), strings.Join(InShopParts(), ", "))
	}
	if !strings.HasPrefix(name, InShopImages+"/") {
		return rows.Row{}, fmt.Errorf("the image name is %q; it must begin with %s/", phrase.Clip(name), InShopImages)
	}
	return rows.Row{Path: name, Class: rows.Class{Name: item}, Part: status}, rows.CheckPath(name)
}

// category is the kind of clothes: WOMEN/Dresses of img/WOMEN/Dresses/id_00000002/02_1_front.jpg.
func category(it rows.Row) string { return path.Dir(path.Dir(it.Path)) }
