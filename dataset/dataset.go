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
	LayoutMSMT     = layouts.MSMT     // MSMT17, for person re-identification
	LayoutOmniglot = layouts.Omniglot // Omniglot, with its one-shot runs
	LayoutFolder   = layouts.Folder   // one folder per class
	LayoutNested   = layouts.Nested   // one folder per class, at any depth
	LayoutNames    = layouts.Names    // classes are in the names of files, see Reading.Pattern
	LayoutPack     = layouts.Pack     // made by Pack
	LayoutTable    = layouts.Table    // labels are listed: in a CSV, JSON Lines or Parquet file, or in files beside the images
)

// Image is one image of a split.
type Image struct {
	Path  string // relative to Split.Root, with forward slashes
	Class int    // dense class, 0..len(Split.Classes)-1; -1 for the images that Set.WithUnlabelled adds
	Super int    // super class: as the index gives it, or numbered from 1; 0 where the layout has none

	// Camera numbers the cameras of a set from 1; 0 where they are unknown. A query is not compared with the images of its class
	// that its own camera took.
	Camera int `json:",omitempty"`
	// Group numbers sets of related images, such as the frames of a video, from 1; 0 for an image that has none. A split keeps a
	// group on one side, and a query is not compared with its own group.
	Group int `json:",omitempty"`
	// Episode numbers few-shot episodes from 1; 0 where there are none. A query is compared only with the gallery of its episode.
	Episode int `json:",omitempty"`
	// Box is the bounding box to which the file is cropped, in pixels after the EXIF rotation. An empty box means the whole file.
	Box image.Rectangle `json:",omitzero"`
}

// Split is a list of images with their classes, usually the training or the test half of a set. Set.Rest, Set.Pool and the result of
// Select are splits too. A Split is not changed after Open and is safe for concurrent use.
type Split struct {
	Root    string   // folder that image paths start from
	Images  []Image  // images in the order of the index or, for folders, sorted by class and path
	Classes []string // name of each dense class: as the index or the folder has it, or its id in decimal

	// QueryImages is the number of queries, which are the first Images. All other images are the gallery that the queries are
	// compared with, as in the test of In-Shop. With 0, every image is compared with all others.
	QueryImages int
	// Identical, if not nil, has for each image the index of the first image of its class with the same contents.
	// Identical images do not count as matches of each other.
	Identical []int
	// CamerasAlone says that for an image with a camera, only the camera hides gallery images from it as a query. Its group, which
	// would otherwise hide them too, does not.
	CamerasAlone bool

	// validationClasses is the number of classes that are held out to choose the best network. They are the last Classes.
	validationClasses int
	// rowsWithoutPart is the number of images that have no split, in a table whose other rows have one. They are the last Images.
	rowsWithoutPart int

	cells []*rows.Cells // other table cells of each image, see Columns; nil if no image has any
	lines []int         // line of each image in its table or shards, from 1; nil if not recorded

	// parts has the part of each image, such as "query", where its position does not tell that (see Set.Part). Otherwise it is nil.
	parts []string
	// unlabelledForTraining is for the split of the rows outside Train and Test. Set.WithUnlabelled adds that many of its first
	// images to Train.
	unlabelledForTraining int

	poolIndices []int // index of each image in Set.Pool, which joins Train and Test; set if the split comes from Select

	origin        source      // source of the images; nil means plain files
	originIndices []int       // index of each image in origin, if origin addresses images by index
	decoder       decoder     // turns stored bytes into the delivered pixels
	standIn       *standIns   // replaces broken images; nil if they are not replaced
	files         *splitFiles // state of the files when training began; nil if they are not watched
}

// Set is an opened dataset. The package comment defines its terms, such as row, part and note.
//
// Open returns a set for training, and refuses one that cannot be trained on. OpenImages returns a set for uses that need no classes,
// such as embedding, and accepts almost any images.
type Set struct {
	Name   string // base name of its root folder
	Root   string // folder that was found to hold the set
	Layout string // any of the layouts but LayoutAuto
	Train  *Split
	Test   *Split

	// TableFile is the table that lists the images, if there is a single one.
	TableFile string

	// Halved says that the dataset's files give no splits. The first half of its sorted class names is then Train, and the other Test.
	Halved bool

	// HeldOut says that Test is a validation split: it selects a model, which is then tested on other images.
	HeldOut bool

	// Rest has the images of a folder or a pack that belong to neither split, or is nil if there are none. Open leaves it nil, and
	// keeps such images in asideRows.
	Rest *Split

	// Unread are the images in formats that are not read (HEIC, say), which are in neither split. They are
	// listed only where classes are folders. Paths are relative to Root.
	Unread []string

	// Denied are the folders that the user may not read, relative to Root. Only OpenImages goes on without them.
	Denied []string

	tree         fileTree     // file tree in which the set was found
	packedLayout string       // for a pack, the layout of the files that it was made from
	generated    string       // for generated images in the layout of a benchmark, their SynthConfig.Kind
	pattern      string       // pattern that took the classes from the file names; see Origin
	corrections  []string     // what is read differently than in the first release; see Corrections
	notes        phrase.Notes // remarks for the user; see Notes
	warnings     []string     // those of the notes that a pack of the set stores, and repeats when it is opened

	// asideRows has the rows that a run neither trains on with a label nor scores. It may be nil. OpenImages shows them as Rest.
	asideRows *Split
	// unlabelled counts the rows without a label.
	unlabelled unlabelledRows
	// refusal is the error with which Open refuses the set. It is nil if the set can be trained on.
	refusal error
	// drawRefusal says why no test split should be drawn from the set, or is nil. The set may already have one under a name
	// that was not recognised; see CheckDraw.
	drawRefusal error
	// census counts the images that were found when the set was opened, for the note on those left out.
	census       census
	forEmbedding bool // whether OpenImages has returned the set
	oneTable     bool // whether a single table lists all rows
	// readCells fills in the cells and lines of the splits on demand. It is nil once they are loaded.
	readCells func(splits []*Split) error

	datasets []string // names of the datasets that the set combines; nil for a single dataset

	// For a pack, the next two fields have one folder each for Train, Test and Rest.
	packedFolders  [3]string // root folders of the original files; see Set.folders
	packedPrefixes [3]string // folders that precede the images' paths in an index of embeddings; see packfile.Header.Prefixes

	parent       *Set // set that this one was derived from and shares its files with; see HoldOut and Divide
	hasPoolPaths bool // whether the image paths are those of parent.Pool(), and not those of the parent's own splits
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

// Labels returns the dense class of every image, or -1 (noClass) for an image without a label.
func (s *Split) Labels() []int32 {
	out := make([]int32, len(s.Images))
	for i, im := range s.Images {
		out[i] = int32(im.Class)
	}
	return out
}

// Queries returns the number of queries: the images [0, n) are compared with the gallery.
func (s *Split) Queries() (n int) {
	if s.QueryImages > 0 {
		return s.QueryImages
	}
	return len(s.Images)
}

// Gallery returns the index of the first gallery image: queries are compared with the images [first, len(s.Images)).
// It is 0 if every image is compared with all images but itself.
func (s *Split) Gallery() (first int) { return s.QueryImages }

// HasGroupsBesideCameras reports whether any image has both a group and a camera.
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

// Digest returns a hash of the set's index: the images of both splits, in their order, and their classes. These determine the
// batches. It reads no image. Files and their pack have the same digest.
func (s *Set) Digest() string {
	// The paths of a divided set are relative to the pool of its original set, so the digest includes that of the original.
	// splitRows lists a split's rows as a pack stores them, and nil leaves out the stored images.
	parentDigest := ""
	if s.hasPoolPaths {
		parentDigest = s.parent.Digest()
	}
	return packfile.DigestOf(parentDigest, s.Train.splitRows(nil), s.Test.splitRows(nil))
}

// ClassDigest returns a hash of the split's class names. A checkpoint stores the digest of the classes that its network was
// trained on.
func (s *Split) ClassDigest() string {
	h := sha256.New()
	for _, name := range s.Classes {
		fmt.Fprintf(h, "%q\n", name)
	}
	return hex.EncodeToString(h.Sum(nil)[:8])
}

// Part names the part of the set to which image i of one of its splits belongs: train, val, test, query or gallery, or ""
// if the image has no part. The first case that applies decides.
func (s *Set) Part(split *Split, i int) string {
	switch {
	// Some splits, such as Rest, record the part of each image. For other splits, the part follows from the image's position.
	case split.parts != nil:
		return split.parts[i]
	// The last images of the split may be rows to which their table gives no split.
	case i >= len(split.Images)-split.rowsWithoutPart:
		return ""
	case split == s.Train && split.validates(split.Images[i].Class):
		return rows.PartVal
	case split == s.Train:
		return rows.PartTrain
	case i < split.QueryImages:
		return rows.PartQuery
	case split.QueryImages > 0:
		return rows.PartGallery
	// A set without training images has all its images in Test (see OpenImages), and then they are not test images.
	case split == s.Test && len(s.Train.Images) > 0:
		return rows.PartTest
	}
	return ""
}

// validates reports whether a dense class of the split is one of its last, which are for validation.
func (s *Split) validates(class int) bool { return class >= len(s.Classes)-s.validationClasses }

// Validates reports whether a set has classes for validation.
func (s *Set) Validates() bool { return s.Train.validationClasses > 0 }

// annotated reports whether an image has a camera, an episode or a box.
func (im Image) annotated() bool { return packfile.Image(im).Annotated() }
