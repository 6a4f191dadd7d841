// Package splitfile is the format of split.json, in which a run stores how it has read and divided its dataset.
//
// The index of a dataset is its listing of paths, labels and columns. The pool is all its labelled images, those of its training
// split first. A group is related images, such as the frames of a video, which stay on one side of a split. A fold divides images
// into training images, queries and a gallery. A split is given if the dataset has it, and drawn if the run makes it. A catalogue
// is a dataset with few labelled images of each class, and unlabelled ones whose labels the run guesses. A head search fits
// several heads on cached features. The refit trains the selected model again with the held-out images.
package splitfile

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"image"
	"io/fs"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/storage/disk"
	"github.com/metrixml/metrix/internal/storage/filehash"
)

// File is the content of split.json. A file of an earlier release lacks Reading and Folds, and package earlier completes it.
// A small file looks like this, with the digest and the settings shortened, and the folds left out:
//
//	{"format":1,"digest":"3f9a","drawn_by":"seed=1","first_half":1,"reading":{"layout":"folder","halved":true},"images":[
//	{"path":"cat/1.jpg","label":"cat","split":"train","group":0,"sum":81723},
//	{"path":"dog/1.jpg","label":"dog","split":"test","group":1,"sum":40961}]}
type File struct {
	Format      int    `json:"format"`                // Format is rundir.SplitFormat at the time of writing.
	Digest      string `json:"digest"`                // Digest is a hash of the dataset's index.
	Annotations string `json:"annotations,omitempty"` // Annotations identifies the dataset's groups and its validation split.
	// DrawnBy has the recipe's settings from which the folds follow, as key=value, separated by spaces. A run with other settings,
	// such as the refit, takes only the images and groups.
	DrawnBy   string   `json:"drawn_by"`
	FirstHalf int      `json:"first_half"`        // FirstHalf counts the images of dataset.Set.Train, which come first in Images.
	Reading   *Reading `json:"reading,omitempty"` // Reading says how the dataset was read.
	// Grouped describes for the user which related images were grouped, and Ungrouped which could not be.
	Grouped   []string `json:"grouped,omitempty"`
	Ungrouped []string `json:"ungrouped,omitempty"`
	// Settled says that the groups are final: near-duplicates that are found later do not change them.
	Settled bool `json:"settled,omitempty"`
	// Inherited says that the split comes from the run from which this one has started.
	Inherited bool `json:"inherited,omitempty"`
	// ByIndex says that the split was decided without reading the files. The images' content hashes were added during the run, if
	// at all.
	ByIndex bool `json:"by_index,omitempty"`
	// Copy identifies the copy of the dataset that was split: two machines compute the same number only if they share its files.
	// It is 0 if that cannot be told, or if the dataset has splits.
	Copy   uint64  `json:"copy,omitempty"`
	Parent *Parent `json:"parent,omitempty"` // Parent is the run from which this one has started, if that is known.
	// Hashes has the full-length content hashes of the files, by which a head search caches features. It spares the workers a pass
	// over the files. Image.Sum has only 64 bits.
	Hashes *filehash.Table `json:"file_hashes,omitempty"`
	Folds  *Folds          `json:"folds,omitempty"` // Folds has the test and validation folds, and the run's stages.
	// Images are in the order of the pool (dataset.Set.Pool). A large dataset with given splits lists no images.
	Images []Image `json:"images,omitempty"`
	// Unlabelled are the images of a catalogue whose labels are guessed.
	Unlabelled []Image `json:"unlabelled,omitempty"`
}

// Reading says what was found at the path of a dataset.
type Reading struct {
	Layout string `json:"layout"`           // Layout is the kind of dataset, such as "folder" (dataset.Set.Layout).
	Table  string `json:"table,omitempty"`  // Table is the path of the chosen table, relative to the dataset's folder.
	Halved bool   `json:"halved,omitempty"` // Halved says that the dataset has no splits, so Set.Train is its first half by class name.
	// Earlier says that an earlier release has begun the run. Only package earlier can read the dataset as that release did.
	Earlier bool `json:"earlier,omitempty"`
}

// Parent identifies the run from which another has started, as it was then.
type Parent struct {
	Recipe  string `json:"recipe"`  // Recipe is the parent's recipe in canonical form.
	Classes string `json:"classes"` // Classes is the digest of the classes that the parent trains on.
	Weights string `json:"weights"` // Weights is the SHA-256 of the parent's model file.
	Step    int64  `json:"step"`    // Step is the training step of the parent's checkpoint.
	Folder  string `json:"folder"`  // Folder is the subfolder with the parent's checkpoint, such as best.
	Losses  string `json:"losses"`  // Losses hashes the logged losses up to Step (rundir.LossDigest); empty without a log.

	// Images is the digest of all the parent's images, including the held-out ones. It is empty if that is unknown.
	Images string `json:"images,omitempty"`
	// Named is the part of the parent that the user has named, such as ./best, or . for the whole run. It is empty if that is unknown.
	Named string `json:"named,omitempty"`
}

// Identity is how the index of a dataset names an image.
type Identity struct {
	Path  string          `json:"path"`
	Label string          `json:"label"`        // Label is the name of the class, and is empty for an unlabelled image.
	Box   image.Rectangle `json:"box,omitzero"` // Box is the image's bounding box within the file, if it has one.
}

// Identify returns the identity of image i of a split.
func Identify(s *dataset.Split, i int) Identity {
	im := s.Images[i]
	// A negative class marks an unlabelled image. disk.Text makes a name valid UTF-8, as JSON needs.
	if im.Class < 0 {
		return Identity{Path: disk.Text(im.Path), Box: im.Box}
	}
	return Identity{disk.Text(im.Path), disk.Text(s.Classes[im.Class]), im.Box}
}

// The values of Image.Role.
const (
	Train = "train"
	Val   = "val"
	Test  = "test"
)

// Image is an image of a run.
type Image struct {
	Identity
	Role  string `json:"split"` // Role is Train, Val or Test.
	Group int32  `json:"group"` // Group is the index in File.Images of the first image of this one's group.
	// Sum is the content hash of the image's file; 0 if it is unknown.
	Sum uint64 `json:"sum,omitempty"`

	// These fields are copied from dataset.Image. DeclaredGroup is the group that the dataset states, and Super the super class.
	// Camera is for re-identification, and Episode for few-shot tests. Each is 0 if the dataset does not state it.
	DeclaredGroup int `json:"declared_group,omitempty"`
	Camera        int `json:"camera,omitempty"`
	Super         int `json:"super,omitempty"`
	Episode       int `json:"episode,omitempty"`
}

// Read returns the split.json of a run, or nil if the run has none. out is the run's output folder, as a path or the URL of a bucket.
func Read(ctx context.Context, out string) (*File, error) {
	f := new(File)
	err := rundir.ReadSplit(ctx, out, f)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return f, nil
}

// Encode returns the text of the file, with a line for each image.
func (f *File) Encode() ([]byte, error) {
	text, err := json.Marshal(f)
	if err != nil {
		return nil, err
	}
	// Each image begins with its path. The pattern cannot occur inside a string, where JSON escapes the quotes.
	return append(bytes.ReplaceAll(text, []byte(`{"path":`), []byte("\n"+`{"path":`)), '\n'), nil
}
