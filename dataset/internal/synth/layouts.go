package synth

import (
	"bytes"
	"fmt"
	"path"
	"strings"

	"github.com/metrixml/metrix/dataset/internal/layouts"
	"github.com/metrixml/metrix/dataset/internal/synth/product"
)

// The published sets are Stanford Online Products (SOP), CUB-200-2011, Cars196 and In-Shop. Classes count from 1, and those above
// cfg.Classes are for testing. The images of a class are its views, which count from 0. A kind, such as vase, is a super class.

// Layout arranges the files of a synthetic set like those of a published one, or in class folders.
type Layout struct {
	Halves  bool                                               // the first half of the classes trains
	Place   func(im Image, i int) string                       // path of image i of the set, relative to its root
	Indexes func(cfg Config, images []Image) map[string][]byte // contents of the index files, by their paths
}

// LayoutOf returns the layout with a name; "" means SOP.
func LayoutOf(name string) (*Layout, error) {
	switch name {
	case layouts.SOP, "":
		return &Layout{Place: placeSOP, Indexes: indexSOP}, nil
	case layouts.CUB:
		return &Layout{Halves: true, Place: placeCUB, Indexes: indexCUB}, nil
	case layouts.Cars:
		return &Layout{Halves: true, Place: placeCars, Indexes: noIndex}, nil
	case layouts.InShop:
		return &Layout{Place: placeInShop, Indexes: indexInShop}, nil
	case layouts.Folder:
		return &Layout{Place: placeInFolder, Indexes: noIndex}, nil
	}
	return nil, fmt.Errorf("synth: layout is %q; it must be %s, %s, %s, %s or %s", name, layouts.Folder, layouts.SOP, layouts.CUB, layouts.Cars, layouts.InShop)
}

// placeInFolder gives each split a folder of class folders.
func placeInFolder(im Image, i int) string {
	split := "train"
	if im.tested {
		split = "test"
	}
	return fmt.Sprintf("%s/%06d_%s/%07d.jpg", split, im.Class, im.kind, i+1)
}

// placeSOP follows SOP, whose folders are named "chair_final".
func placeSOP(im Image, _ int) string {
	return fmt.Sprintf("%s_final/%06d_%d.JPG", im.kind, im.Class, im.View)
}

// indexSOP lists the training and the test images, each as a line "image class super-class path".
func indexSOP(cfg Config, images []Image) map[string][]byte {
	train, test := bytes.NewBufferString(layouts.SOPHeader+"\n"), bytes.NewBufferString(layouts.SOPHeader+"\n")
	for i, im := range images {
		b := train
		if im.Class > cfg.Classes {
			b = test
		}
		fmt.Fprintf(b, "%d %d %d %s\n", i+1, im.Class, im.super, im.Path)
	}
	return map[string][]byte{layouts.SOPTrain: train.Bytes(), layouts.SOPTest: test.Bytes()}
}

// titleOf names a class after its kind, "Vase_13".
func titleOf(class int) string {
	kind := product.Kinds()[kindOf(class)].Name
	return fmt.Sprintf("%s%s_%d", strings.ToUpper(kind[:1]), kind[1:], class)
}

func cubClass(class int) string { return fmt.Sprintf("%03d.%s", class, titleOf(class)) }

func placeCUB(im Image, i int) string {
	return fmt.Sprintf("images/%s/%s_%04d_%d.jpg", cubClass(im.Class), titleOf(im.Class), im.View+1, i+1)
}

// indexCUB writes the lists of CUB. Every box covers its whole image.
func indexCUB(cfg Config, images []Image) map[string][]byte {
	var paths, labels, parts, boxes, classes bytes.Buffer
	for i, im := range images {
		fmt.Fprintf(&paths, "%d %s\n", i+1, strings.TrimPrefix(im.Path, "images/"))
		fmt.Fprintf(&labels, "%d %d\n", i+1, im.Class)
		isTraining := 1 - im.View%2 // CUB's own split, for classification, gets 1 for the even views and 0 for the odd ones.
		fmt.Fprintf(&parts, "%d %d\n", i+1, isTraining)
		fmt.Fprintf(&boxes, "%d 0.0 0.0 %d.0 %d.0\n", i+1, cfg.Side, cfg.Side)
	}
	for class := 1; class <= cfg.Classes+cfg.TestClasses; class++ {
		fmt.Fprintf(&classes, "%d %s\n", class, cubClass(class))
	}
	return map[string][]byte{
		layouts.CUBImages: paths.Bytes(), layouts.CUBLabels: labels.Bytes(), layouts.CUBClasses: classes.Bytes(),
		"train_test_split.txt": parts.Bytes(), "bounding_boxes.txt": boxes.Bytes(),
	}
}

// placeCars sorts images into one folder per class, so that no index is needed.
func placeCars(im Image, i int) string {
	return fmt.Sprintf("%s/%03d %s/%06d.jpg", layouts.CarsFolder, im.Class, strings.ReplaceAll(titleOf(im.Class), "_", " "), i+1)
}

func noIndex(Config, []Image) map[string][]byte { return map[string][]byte{} }

func inShopItem(class int) string { return fmt.Sprintf("id_%08d", class) }

// placeInShop follows In-Shop. It numbers the views in groups of four, from 01_1_front.jpg to 01_4_front.jpg, then 02_1_front.jpg.
func placeInShop(im Image, _ int) string {
	kind, _, _ := strings.Cut(titleOf(im.Class), "_")
	return path.Join("Img", layouts.InShopImages, "WOMEN", kind, inShopItem(im.Class), fmt.Sprintf("%02d_%d_front.jpg", im.View/4+1, im.View%4+1))
}

// indexInShop makes the first view of a test class, and every other one after it, a query.
func indexInShop(cfg Config, images []Image) map[string][]byte {
	var b bytes.Buffer
	fmt.Fprintf(&b, "%d\n%s\n", len(images), layouts.InShopHeader)
	for _, im := range images {
		status := "train"
		if im.Class > cfg.Classes {
			queryOrGallery := layouts.InShopParts()[1:] // The parts are train, query and gallery.
			status = queryOrGallery[im.View%2]
		}
		fmt.Fprintf(&b, "%-70s %s %s\n", strings.TrimPrefix(im.Path, "Img/"), inShopItem(im.Class), status)
	}
	return map[string][]byte{"Eval/" + layouts.InShopIndex: b.Bytes()}
}
