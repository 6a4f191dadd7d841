package dataset

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"image"
	"path/filepath"
	"slices"

	"github.com/metrixml/metrix/dataset/internal/layouts"
	"github.com/metrixml/metrix/dataset/internal/packfile"
	"github.com/metrixml/metrix/dataset/internal/phrase"
	"github.com/metrixml/metrix/dataset/internal/rows"
)

// The layouts that Open understands.
const (
	LayoutAuto     = layouts.Auto
	LayoutSOP      = layouts.SOP      // Stanford Online Products
	LayoutCUB      = layouts.CUB      // CUB-200-2011
	LayoutCars     = layouts.Cars     // Cars196
	LayoutInShop   = layouts.InShop   // In-Shop Clothes Retrieval, of DeepFashion
	LayoutMarket   = layouts.Market   // Market-1501, for person re-identification
	LayoutMSMT     = layouts.MSMT     // MSMT17, likewise
	LayoutOmniglot = layouts.Omniglot // with its one-shot runs
	LayoutFolder   = layouts.Folder   // one folder per class
	LayoutNested   = layouts.Nested   // the same, with classes in folders of folders
	LayoutNames    = layouts.Names    // classes are in the names of files, see Reading.Pattern
	LayoutPack     = layouts.Pack     // made by Pack
	LayoutTable    = layouts.Table    // labels are listed: in a CSV, JSON Lines or Parquet file, or in files beside the images
)

// Image is one image of a split.
type Image struct {
	Path  string // relative to Split.Root, with forward slashes
	Class int    // dense, 0..len(Split.Classes)-1; -1 for what Set.WithUnlabelled adds
	Super int    // super class: as the index gives it, or numbered from 1; 0 where the layout has none

	// Camera numbers the cameras of a set from 1; 0 where they are unknown. A query is not compared with the images of its class
	// that its own camera took.
	Camera int `json:",omitempty"`
	// Group numbers sets of related images, such as the frames of a video, from 1; 0 for an image that has none. A split keeps a
	// group on one side, and a query is not compared with its own group.
	Group int `json:",omitempty"`
	// Episode numbers few-shot episodes from 1; 0 where there are none. A query is compared only with the gallery of its episode.
	Episode int `json:",omitempty"`
	// Box is the part of the file that is the image, in pixels after the EXIF rotation; it is empty for all of it.
	Box image.Rectangle `json:",omitzero"`
}

// Split is one half of a set. It is not changed after Open and is safe for concurrent use.
type Split struct {
	Root    string   // folder that image paths start from
	Images  []Image  // in the order of the index or, for folders, sorted by class and path
	Classes []string // name of each dense class: as the index or the folder has it, or its id in decimal

	// QueryImages, if not 0, says that the first so many Images are queries and all others the gallery
	// that they are compared with, as In-Shop is tested. 0: every image is compared with all others.
	QueryImages int
	// Identical, if not nil, has for each image the first of its class with the same contents. Such images do not find each other.
	Identical []int
	// CamerasAlone says that the group of an image with a camera hides no match.
	CamerasAlone bool

	validation int // how many of the classes, the last ones, choose the best network
	partless   int // how many of the images, the last ones, have no split in a table whose other rows have one

	cells []*rows.Cells // of each image, see Columns; nil if none has any
	lines []int         // of each image in its table or shards, from 1; nil if they were not recorded

	parts     []string // of each image of a Rest that Open has set aside
	trainable int      // how many images of such a Rest, the first ones, Set.WithUnlabelled adds

	places []int // of the images in the pool of the set, if they were selected

	origin  source      // nil: files
	numbers []int       // of the images in origin, if that knows them by number
	decoder decoder     // makes the delivered pixels
	standIn *standIns   // for broken images; nil: there are none
	files   *splitFiles // what they were when training began; nil: nobody looked
}

// Set is an opened collection.
type Set struct {
	Name   string // base name of its root folder
	Root   string // folder that was found to hold the set
	Layout string // any of the layouts but LayoutAuto
	Train  *Split
	Test   *Split

	// TableFile is the table that lists the images, if there is a single one.
	TableFile string

	// Halved says that the set has no splits: nothing but the order of their names divides its classes into Train and Test.
	Halved bool

	// HeldOut says that Test is for validation: it chooses a model, and other images test that.
	HeldOut bool

	// Rest are the images of a folder or a pack that belong to neither split. Only OpenImages fills it in; nil: there are none.
	Rest *Split

	// Unread are the images in formats that are not read (HEIC, say), which are in neither split. They are
	// known where classes are folders. Paths are relative to Root.
	Unread []string

	// Denied are the folders that the user may not read, relative to Root. Only OpenImages goes on without them.
	Denied []string

	tree      fileTree     // in which it was found
	packedAs  string       // the layout of the files, if it is a pack
	pattern   string       // see Origin
	corrected []string     // see Corrections
	notes     phrase.Notes // what else one should know of it
	warnings  []string     // those of the notes that its pack keeps

	aside        *Split // aside has the rows that a run neither trains on with a label nor scores, or is nil.
	unlabelled   unlabelledRows
	refusal      error // refusal says why Open does not return it.
	undrawable   error // undrawable is what CheckDraw returns.
	census       census
	forEmbedding bool // OpenImages has returned it.
	oneTable     bool // A single table lists all rows.
	// readCells gives the splits their other cells and their order. It is nil once they have them.
	readCells func(splits []*Split) error

	datasets []string // datasets names those that it combines; nil for a single one.

	packedFolders  [3]string // packedFolders is what Set.folders gave for the files of a pack.
	packedPrefixes [3]string // packedPrefixes is packIndex.prefixes.

	from   *Set // whose files it shares, see HoldOut and Divide
	pooled bool // its paths are those of the pool of from
}

// ByClass returns, for each dense class, the indices into s.Images of its images, ascending.
func (s *Split) ByClass() [][]int {
	out := make([][]int, len(s.Classes))
	for i, im := range s.Images {
		if im.Class != noClass {
			out[im.Class] = append(out[im.Class], i)
		}
	}
	return out
}

// Labels returns the dense class of every image.
func (s *Split) Labels() []int32 {
	out := make([]int32, len(s.Images))
	for i, im := range s.Images {
		out[i] = int32(im.Class)
	}
	return out
}

// Queries returns the images [0, n) that are compared with the gallery.
func (s *Split) Queries() (n int) {
	if s.QueryImages > 0 {
		return s.QueryImages
	}
	return len(s.Images)
}

// Gallery returns the first of the images [first, len(s.Images)) that queries are compared with: 0
// where every image is compared with all others, and itself left out.
func (s *Split) Gallery() (first int) { return s.QueryImages }

// HasGroupsBesideCameras reports whether an image has both.
func (s *Split) HasGroupsBesideCameras() bool {
	return slices.ContainsFunc(s.Images, func(im Image) bool { return im.Camera > 0 && im.Group > 0 })
}

// HasCameras reports whether it is known which camera took the images, as in re-identification.
func (s *Split) HasCameras() bool {
	return slices.ContainsFunc(s.Images, func(im Image) bool { return im.Camera > 0 })
}

// File returns the path of image i on this machine. It may lead into an archive, and in a pack no such file need exist.
func (s *Split) File(i int) string {
	return filepath.Join(s.Root, filepath.FromSlash(s.Images[i].Path))
}

// Digest identifies the index of a set: the images of both splits, in their order, and their classes, from
// which batches follow. It reads no image; files and their pack have the same.
func (s *Set) Digest() string {
	pool := ""
	if s.pooled {
		pool = s.from.Digest()
	}
	return packfile.DigestOf(pool, s.Train.splitRows(nil), s.Test.splitRows(nil))
}

// ClassDigest identifies the classes of a split by their names. Checkpoints have that of the classes that their network
// was trained on.
func (s *Split) ClassDigest() string {
	h := sha256.New()
	for _, name := range s.Classes {
		fmt.Fprintf(h, "%q\n", name)
	}
	return hex.EncodeToString(h.Sum(nil)[:8])
}

// Part names the part of the set to which image i of one of its splits belongs: train, val, test, query or gallery, or ""
// if the set has no parts.
func (s *Set) Part(split *Split, i int) string {
	switch {
	case split.parts != nil:
		return split.parts[i]
	case i >= len(split.Images)-split.partless:
		return ""
	case split == s.Train && split.validates(split.Images[i].Class):
		return rows.PartVal
	case split == s.Train:
		return rows.PartTrain
	case i < split.QueryImages:
		return rows.PartQuery
	case split.QueryImages > 0:
		return rows.PartGallery
	case split == s.Test && len(s.Train.Images) > 0:
		return rows.PartTest
	}
	return ""
}

// validates reports whether a class is for validation.
func (s *Split) validates(class int) bool { return class >= len(s.Classes)-s.validation }

// Validates reports whether a set has classes for validation.
func (s *Set) Validates() bool { return s.Train.validation > 0 }

func (im Image) annotated() bool { return packfile.Image(im).Annotated() }
