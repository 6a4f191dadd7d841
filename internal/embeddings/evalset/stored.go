package evalset

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/embeddings/vectors"
	"github.com/metrixml/metrix/internal/eval/evaluate"
	"github.com/metrixml/metrix/internal/eval/split"
	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/models/trained"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/internal/storage/vfs"
	"github.com/metrixml/metrix/retrieval"
)

// This file reads embeddings from two kinds of file. metrix embed writes an index (.npy or .parquet), whose table has each row's path,
// label and split. Any other program may write a safetensors file with only embeddings and labels.
//
// The parameter which is the value of --split: train, val, test, all, or empty for the default. A sum is the content hash of an image.

// unitTolerance is how far from 1 the length of a row may be, to pass as normalised in float32.
const unitTolerance = 1e-5

// Notes are what Read reports about files of embeddings, besides their rows.
type Notes struct {
	Normalised []string // files whose rows had to be normalised
	Cameras    bool     // the rows have cameras
	Gallery    string   // description of what the queries are searched in
	// Remarks say which rows are not scored, and why the scores may be too high.
	Remarks []event.Event
	// Network is the model that made the embeddings. It is nil if the model is unknown, is not on this machine, or has changed.
	Network *trained.Network

	Names evaluate.Names // names of the rows; for a safetensors file, a row's number serves as its path
}

// remark adds a remark, unless it is empty.
func (n *Notes) remark(text string) {
	if text != "" {
		n.Remarks = append(n.Remarks, event.Info(text))
	}
}

// origin identifies the model with which metrix embed made a file.
type origin struct {
	vectors.Maker        // the hashes of the model's network and of its preprocessing
	checkpoint    string // the path or address of the model, or the name of a published one
}

// open opens the model for Notes.Network. It returns nil if o is nil, or if the model is a published one, cannot be opened, or has
// other weights than it had.
func (o *origin) open(ctx context.Context) *trained.Network {
	// A checkpoint that is neither an absolute path nor in a bucket is the name of a published model.
	if o == nil || !vfs.IsAbs(o.checkpoint) {
		return nil
	}
	model, err := trained.Open(ctx, o.checkpoint, nil)
	if err != nil {
		return nil
	}
	if network, _ := model.Identity(); network != o.Network {
		return nil
	}
	return model
}

// Read reads the embeddings of the queries from file, and those of the gallery from galleryFile. If that is empty, the gallery is in
// file too. which is the value of --split.
func Read(ctx context.Context, file, galleryFile, which string, threads int) (queries, gallery retrieval.Rows, notes Notes, err error) {
	if file == galleryFile {
		return queries, gallery, notes, errors.New("--gallery and --embeddings are the same file, so every query would find itself: leave out --gallery")
	}
	classes := classNumbers{} // Both files share these numbers, so that equal labels match.
	stored, err := notes.readNormalised(file, which, classes)
	if err != nil {
		return queries, gallery, notes, err
	}
	// The table is empty for a file of another program, so this concerns only files of metrix embed.
	if stored.rows.Len() < stored.table.Len() {
		notes.remark(fmt.Sprintf("%d of the file's %d rows are scored; the others have no label, have yes in left_out, or are of another split than --split selects.",
			stored.rows.Len(), stored.table.Len()))
	}
	// For the test split, which is the default, rows that the model was fitted on are no queries (skipsFitted). name is for errors.
	search := storedSearch{name: "file " + file, skipsFitted: asksForUnseen(which), threads: threads}
	if galleryFile == "" {
		search.queries, search.gallery = stored.divide()
		// at has the indices of the selected rows.
		notes.Gallery = fmt.Sprintf("the %d rows of the file's split gallery", len(search.gallery.at))
		if len(search.gallery.at) == stored.rows.Len() {
			notes.Gallery = fmt.Sprintf("the same %d rows, which are compared with each other; --gallery searches another file instead", stored.rows.Len())
		}
	} else {
		storedGallery, err := notes.readNormalised(galleryFile, which, classes)
		if err == nil {
			err = stored.checkGallery(file, storedGallery, galleryFile)
		}
		if err != nil {
			return queries, gallery, notes, err
		}
		search.queries, search.gallery = stored.all(), storedGallery.all()
		search.name = "search of " + file + " in " + galleryFile
		notes.Gallery = fmt.Sprintf("%d of the %d rows of %s", storedGallery.rows.Len(), max(storedGallery.rows.Len(), storedGallery.table.Len()), galleryFile)
	}
	search.classes = len(classes)
	notes.Network = cmp.Or(search.gallery.maker, stored.maker).open(ctx)
	// arrange leaves out the queries that must not be scored, and keeps related images from finding each other.
	queries, gallery, err = notes.arrange(ctx, search)
	notes.remark(dataset.SimilarLabels(slices.Collect(maps.Keys(classes)))) // This names labels that may be typing errors.
	return queries, gallery, notes, err
}

// readNormalised calls readStored, and normalises the rows to unit length. If that changes them, it notes the file in n.
func (n *Notes) readNormalised(path, which string, classes classNumbers) (*storedRows, error) {
	s, err := readStored(path, which, classes)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	scaled, err := normaliseRows(s.rows)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	if scaled {
		n.Normalised = append(n.Normalised, path)
	}
	return &s, nil
}

// checkGallery refuses a gallery whose embeddings are of another model than the queries in s.
func (s *storedRows) checkGallery(file string, gallery *storedRows, galleryFile string) error {
	if s.maker != nil && gallery.maker != nil {
		if err := s.maker.Check(galleryFile, gallery.maker.Maker); err != nil {
			return fmt.Errorf("%s cannot be searched in its gallery: %w", file, err)
		}
	}
	if s.rows.Dim != gallery.rows.Dim {
		return fmt.Errorf("%s holds rows of %d values and %s rows of %d: embed both with the same model", file, s.rows.Dim, galleryFile, gallery.rows.Dim)
	}
	return nil
}

// normaliseRows scales all rows to unit length if any row has another length, and reports whether it did.
func normaliseRows(rows retrieval.Rows) (scaled bool, err error) {
	lengths := make([]float64, rows.Len())
	for i := range lengths {
		for _, v := range rows.X[i*rows.Dim : (i+1)*rows.Dim] {
			lengths[i] += float64(float64(v) * float64(v)) // The outer conversion prevents a fused multiply-add.
		}
		lengths[i] = math.Sqrt(lengths[i])
		switch {
		case math.IsNaN(lengths[i]) || math.IsInf(lengths[i], 0):
			return false, fmt.Errorf("row %d of %q holds a NaN or Inf value: the model that made it has diverged", i, embeddingsTensor)
		case lengths[i] == 0:
			return false, fmt.Errorf("row %d of %q is all zeros and cannot be normalised: leave it out", i, embeddingsTensor)
		}
		scaled = scaled || math.Abs(lengths[i]-1) > unitTolerance
	}
	if !scaled {
		return false, nil
	}
	for i := range rows.X {
		rows.X[i] = float32(float64(rows.X[i]) / lengths[i/rows.Dim])
	}
	return true, nil
}

// The names of the tensors in a safetensors file of embeddings.
const (
	embeddingsTensor = "embeddings" // N x d
	labelsTensor     = "labels"     // N whole numbers
)

// storedRows are the embeddings of a file that --split selects, with their class numbers. metrix embed or another program has written
// the file. All slices, except in table and trainingSums, have an element for each selected row.
type storedRows struct {
	rows  retrieval.Rows
	names []evaluate.Name // name of each row

	// The following fields are set only for a file of metrix embed.
	table        vectors.Table // the whole table, also the rows that are not selected
	tableRows    []int         // index of each row in table
	splits       []string      // split of each row, such as query or gallery
	maker        *origin       // model that made the embeddings
	sums         []uint64      // content hash of each row's image; nil if the file has none
	relations    []relation    // camera and group of each row; nil if no row has either
	trainingSums split.Seen    // hashes of the file's training images, if other rows are scored
}

// readStored reads a file of embeddings. which, the value of --split, selects rows of a file of metrix embed. classes numbers
// the labels.
func readStored(path, which string, classes classNumbers) (storedRows, error) {
	switch strings.ToLower(filepath.Ext(vectors.Clean(path))) {
	case ".npy", ".parquet":
		set, err := vectors.Read(path)
		if err != nil {
			return storedRows{}, err
		}
		return chooseVectors(set, which, classes)
	}
	if which != "" {
		return storedRows{}, errors.New("--split has no effect: this file does not say which split an image belongs to")
	}
	rows, err := readTensors(path, classes)
	s := storedRows{rows: rows}
	labels := make([]string, len(classes)) // the label of each class number
	for label, number := range classes {
		labels[number] = label
	}
	for i, class := range rows.Labels {
		s.names = append(s.names, evaluate.Name{Path: strconv.Itoa(i), Label: labels[class]})
	}
	return s, err
}

// chooseVectors returns the vectors of the split that --split names. The default is the test images, or all images if there are
// no test images. Images without a class cannot be scored and are left out, as are those marked in the column left_out.
func chooseVectors(set *vectors.Set, which string, classes classNumbers) (s storedRows, err error) {
	candidates := withoutLeftOut(&set.Table, rowsSortedBySplit(set.Splits))
	if err := checkSplit(which); err != nil {
		return s, err
	}
	if which == "" && slices.ContainsFunc(candidates, func(i int) bool { return selects(splitTest, set.Splits[i]) }) {
		which = splitTest
	}
	s.rows.Dim, s.table = set.Dim, set.Table
	s.maker = &origin{set.Maker, cmp.Or(set.CheckpointAddress, set.Checkpoint)}
	var trainingSums []uint64
	for _, i := range candidates {
		label := set.Labels[i]
		if label == "" {
			continue
		}
		if !selects(which, set.Splits[i]) {
			// The unscored training rows are hashed, so that their copies among the queries can be left out.
			if selects(splitTrain, set.Splits[i]) && len(set.Contents) > 0 {
				trainingSums = append(trainingSums, contentSum(&set.Table, i))
			}
			continue
		}
		s.tableRows = append(s.tableRows, i)
		s.rows.X = append(s.rows.X, set.X[i*set.Dim:(i+1)*set.Dim]...)
		s.rows.Labels = append(s.rows.Labels, classes.of(label))
		s.splits = append(s.splits, set.Splits[i])
		s.names = append(s.names, nameOf(&set.Table, i))
		if len(set.Contents) > 0 {
			s.sums = append(s.sums, contentSum(&set.Table, i))
		}
	}
	if len(s.splits) == 0 { // No row was chosen.
		return s, errors.New("it has no such image with a class, so nothing can be scored; embed a folder with one folder per class")
	}
	s.trainingSums = s.trainingSums.With(trainingSums)
	relations, lost := relationsOf(&set.Table)
	if lost {
		return s, errors.New("its images have cameras, groups or episodes that it does not hold, so its scores would be too high; " +
			"score the images with metrix eval MODEL DATA")
	}
	s.relations = pick(relations, s.tableRows)
	return s, nil
}

// selects reports whether a value of --split includes the rows of an index that have the given split. "" and "all" include every row.
func selects(which, rowSplit string) bool {
	switch which {
	case splitTrain:
		return rowSplit == "train" || rowSplit == "val"
	case splitVal:
		return rowSplit == "val"
	case splitTest:
		return rowSplit == "test" || rowSplit == "query" || rowSplit == "gallery"
	}
	return true
}

// withoutLeftOut filters a list of an index's rows: it deletes the rows that are marked in the column left_out.
func withoutLeftOut(t *vectors.Table, rows []int) []int {
	for name, cells := range t.Columns {
		// The value "yes" only tests whether this column is left_out.
		if !dataset.LeavesOut(name, "yes") {
			continue
		}
		// A cell may be a JSON array of several values. Each value is tested, and so is the cell as a whole.
		rows = slices.DeleteFunc(rows, func(i int) bool { return dataset.LeavesOut(name, append(vectors.ValuesOf(cells[i]), cells[i])...) })
	}
	return rows
}

// nameOf returns what reports call a row of a table.
func nameOf(t *vectors.Table, row int) evaluate.Name {
	return evaluate.Name{Path: t.Paths[row], Label: t.Labels[row], Box: t.Box(row)}
}

// rowsSortedBySplit returns the row indices of a file, sorted by split: train, val, query, gallery and then the others. The file
// itself may be in the order of the dataset's table.
func rowsSortedBySplit(splits []string) []int {
	order := map[string]int{"train": -4, "val": -3, "query": -2, "gallery": -1} // Any other split has 0, and comes last.
	rows := indexRange(0, len(splits))
	slices.SortStableFunc(rows, func(a, b int) int { return order[splits[a]] - order[splits[b]] })
	return rows
}

// seenRowsWarning returns a warning if the model that made a file was trained on some of the given rows of its table, or may have
// been. Otherwise it returns "".
func seenRowsWarning(t *vectors.Table, rows []int) string {
	if !filepath.IsAbs(t.Checkpoint) { // This is the name of a published model.
		return ""
	}
	_, manifest, _, err := rundir.Checkpoint(t.Checkpoint)
	if err != nil {
		if _, err := os.Stat(t.Checkpoint); err == nil { // The path exists and is no checkpoint, so it is a published model.
			return ""
		}
		return "The model that made these embeddings is gone; if it was trained on these images, the scores are too high."
	}
	var sums []uint64
	labels := map[string]bool{}
	for _, i := range rows {
		labels[t.Labels[i]] = true
		if len(t.Contents) > 0 {
			sums = append(sums, contentSum(t, i))
		}
	}
	// A checkpoint's record has the hashes of the images that its model has seen, and Among counts the matches.
	if record, _ := split.ReadRecord(t.Checkpoint); record != nil && record.Seen.Among(sums) > 0 {
		return fmt.Sprintf(seenImagesFormat, record.Seen.Among(sums), len(rows))
	}
	// The rows of bounding boxes and of raw packs lack the hashes of their files, so the images may have been seen all the same.
	if shared := trained.ClassesOf(manifest).Among(slices.Collect(maps.Keys(labels))); len(shared) > 0 {
		return fmt.Sprintf("%d of these %d classes are named like training classes of the model; if it was trained on these images, the scores are too high.",
			len(shared), len(labels))
	}
	return ""
}

// divide returns the queries and the gallery among the rows. Both are all rows, unless the selected rows begin with the split query,
// and also have the split gallery.
func (s *storedRows) divide() (queries, gallery selection) {
	// The rows are sorted by split (see rowsSortedBySplit), so the queries come directly before the gallery.
	galleryStart := slices.Index(s.splits, "gallery")
	if galleryStart < 1 || s.splits[0] != "query" {
		return s.all(), s.all()
	}
	return selection{s, indexRange(0, galleryStart)}, selection{s, indexRange(galleryStart, s.rows.Len())}
}

// all returns the selection of all rows.
func (s *storedRows) all() selection { return selection{s, indexRange(0, s.rows.Len())} }

// readTensors reads the embeddings and labels of a safetensors file.
func readTensors(path string, classes classNumbers) (rows retrieval.Rows, err error) {
	tensors, err := checkpoint.ReadFile(path)
	if err != nil {
		return rows, err
	}
	x, err := pickTensor(tensors, embeddingsTensor)
	if err != nil {
		return rows, err
	}
	labels, err := pickTensor(tensors, labelsTensor)
	if err != nil {
		return rows, err
	}
	switch {
	case len(x.Shape) != 2 || x.Shape[0] < 1 || x.Shape[1] < 1:
		return rows, fmt.Errorf("tensor %q has shape %v; it must be N x d, one row per image", embeddingsTensor, x.Shape)
	case !slices.Equal(labels.Shape, x.Shape[:1]):
		return rows, fmt.Errorf("tensor %q has shape %v for %d rows of %q; it must be N, one whole number per row",
			labelsTensor, labels.Shape, x.Shape[0], embeddingsTensor)
	}
	rows = retrieval.Rows{X: x.Data, Dim: x.Shape[1]}
	// The labels are read again as integers, since a Tensor has them as float32, which would round large ones.
	numbers, err := checkpoint.ReadIntegers(path, labelsTensor)
	for _, n := range numbers {
		rows.Labels = append(rows.Labels, classes.of(strconv.FormatInt(n, 10)))
	}
	return rows, err
}

// pickTensor returns the tensor with a name, or an error that lists some of the others.
func pickTensor(tensors []checkpoint.Tensor, name string) (checkpoint.Tensor, error) {
	var names []string
	for _, t := range tensors {
		if t.Name == name {
			return t, nil
		}
		names = append(names, t.Name)
	}
	return checkpoint.Tensor{}, fmt.Errorf("there is no tensor %q; the file has %d tensors, such as %q", name, len(names), names[:min(len(names), 8)])
}

// classNumbers numbers classes by their canonical labels, in the order of their first appearance.
type classNumbers map[string]int32

// of returns the number of a label, and gives a new label the next one.
func (c classNumbers) of(name string) int32 {
	name = dataset.CanonicalLabel(name)
	n, ok := c[name]
	if !ok {
		n = int32(len(c))
		c[name] = n
	}
	return n
}

// TrainedOn reports whether the model that made the embeddings of t is known to have been trained on any of their images.
func TrainedOn(t *vectors.Table) bool {
	sums := make([]uint64, len(t.Contents))
	for i := range sums {
		sums[i] = contentSum(t, i)
	}
	record, _ := split.ReadRecord(t.Checkpoint) // a published model has none
	return record != nil && record.Seen.Among(sums) > 0
}

// contentSum returns the content hash of a row's image, in the form that dataset.Files.Sums has: the first 48 bits of its key.
func contentSum(t *vectors.Table, row int) uint64 { return sumOfKey(t.Contents[row]) }

// sumOfKey returns the first 48 bits of a key, which is an index's hash of an image.
func sumOfKey(key vectors.Key) uint64 { return binary.BigEndian.Uint64(key[:]) >> 16 }
