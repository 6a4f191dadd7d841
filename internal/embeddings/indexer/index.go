package indexer

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/embeddings/encoder"
	"github.com/metrixml/metrix/internal/embeddings/vectors"
	"github.com/metrixml/metrix/internal/message/progress"
	"github.com/metrixml/metrix/internal/message/usererror"
	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/internal/storage/bucket"
)

// Progress receives the messages for the user, from one goroutine at a time. Counts of finished work go through the context
// instead (package progress).
type Progress interface {
	Line(format string, args ...any)
}

// indexing is one task's state while it builds an index. Row i of table describes images[i]; an update may append further rows.
// The receiver of its methods is w, for the writer of the index.
//
// An Update describes the index that exists already, whose table is Update.Old. It either keeps that index's vectors, or it is a rebuild
// (Update.Replaces), which embeds all images anew. This file calls the methods of update and scans even if they are nil.
type indexing struct {
	show          Progress
	encoder       *encoder.Encoder
	set           *dataset.Set
	target        *vectors.Target // where the index is written
	update        *Update         // may be nil
	images        []setImage
	table         vectors.Table    // rows of the index; a key is zero if the image has not been read yet, or cannot be read
	partial       *vectors.Partial // the vectors that are known so far, by key
	threads       int
	inRemotePack  bool // the images are in a pack in a bucket
	inRawPack     bool // the images are in a raw pack, so reading a key reads the pixels
	hasKnownOrder bool // the images are the rows of a table or of shards, so a user may join the embeddings to them by position
	skipBroken    bool // the flag --skip-broken: any number of images may be unreadable

	pieces *Pieces // nil unless the images are read one piece at a time
	scans  *scans  // nil unless the scans of shards have the vectors of all images

	start      time.Time
	embedded   int // number of images that this task has given to the network
	reembedded int // number of images that are embedded again, since an earlier release read them as blank

	warnedOfLabels bool // checkTable has warned of lost labels

	mu       sync.Mutex // guards show and the following fields while images are read
	failures readFailures
	faint    map[string]faintImages // faint images, by the reason that dataset.Split.Faint gives
}

// readFailures records the images that a task cannot read.
type readFailures struct {
	// Known from the listing:
	unsupported []string // files that get no row because of their format

	// Found while the images are read:
	unreadableNow []int           // images that exist but cannot be read now
	diskFaults    int             // number of those images that failed for another reason than permission
	vanished      map[string]bool // files that existed at the start and are gone
	inScan        map[int]error   // errors of the images of the shard that is being scanned, which may be no rows; nil outside a scan

	// What has become of the rows:
	keptRows int      // number of rows that keep their vectors from the old index
	leftOut  []string // paths of the rows that are not in the index
}

// faintImages counts the images that are almost blank after decoding, and has the path of one.
type faintImages struct {
	count   int
	example string
}

// Write embeds all images of a set and writes the index, or this task's parts of it. It reuses the vectors of an interrupted
// command and of the index that is updated. update may be nil.
func Write(ctx context.Context, e *encoder.Encoder, show Progress, source Source, target *vectors.Target, update *Update) error {
	w := newIndexing(e, show, target, update)
	w.skipBroken = source.SkipBroken
	return w.write(ctx, source)
}

// newIndexing returns the state of a task without images. useSource adds those.
func newIndexing(e *encoder.Encoder, show Progress, target *vectors.Target, update *Update) *indexing {
	return &indexing{show: show, encoder: e, target: target, update: update, threads: e.Embedders[0].Threads, start: time.Now(), faint: map[string]faintImages{}}
}

// useSource replaces w's images and table by those of a source. The table keeps its plan, the hash by which tasks
// recognise that they work on the same index.
func (w *indexing) useSource(source Source) (err error) {
	plan := w.table.Plan
	w.images, w.table, err = listImages(w.encoder, source)
	w.table.Plan = plan
	if w.update.hasOld() && w.update.keepsVectors() { // The old rows stay as they are, whichever precision the new ones have.
		w.table.Precision = w.update.Old.Precision
	}
	w.set = source.Set
	w.inRemotePack = bucket.Is(source.Data) && source.Layout == dataset.LayoutPack
	_, w.inRawPack = source.Packed()
	w.failures.inScan = nil
	w.failures.vanished = map[string]bool{}
	return err
}

// dropLongColumns removes the columns that are too large to store, and tells the user.
func (w *indexing) dropLongColumns(t *vectors.Table) {
	for _, name := range vectors.DropLongColumns(t) {
		w.show.Line("The column %q is not stored, because it has a cell of more than %d bytes.", name, vectors.MaxCell)
	}
}

// write embeds a whole source.
func (w *indexing) write(ctx context.Context, source Source) error {
	err := w.useSource(source)
	if err != nil {
		return err
	}
	// Unread has the files in unsupported formats. One that has a converted copy, such as a.jpg for a.heic, does not count.
	w.failures.unsupported = withoutConverted(source.Unread, w.table.Paths)
	// No image has been read yet, so this refuses only a source with too many unsupported files.
	// The arguments are the number of unreadable rows, and that of all rows.
	if err := w.checkReadable(0, w.table.Len()); err != nil {
		return err
	}
	w.update.keepPaths(&w.table) // The paths become relative to the root of the old index.
	// The files that exist now are noted, so that a network share which fails later can be told from files that were never there.
	if err := w.noteExisting(ctx); err != nil {
		return err
	}
	w.dropLongColumns(&w.table)
	// The target has no folder for parts if a single task writes to a disk.
	if w.target.Folder == "" {
		err = w.writeFile(ctx)
	} else {
		err = w.writeParts(ctx)
	}
	if err != nil {
		return err
	}
	if len(w.failures.leftOut) > 0 { // Only the report on these rows needs the order, which Order would have to compute.
		w.hasKnownOrder = source.Order() != nil
	}
	w.reportLeftOut()
	return nil
}

// reportLeftOut reports the images that are missing, faint or embedded again.
func (w *indexing) reportLeftOut() {
	show := w.show
	leftOut := w.failures.leftOut
	if len(leftOut) > 0 {
		show.Line("%s left out, such as %s", usertext.Count(len(leftOut), "image cannot be read and is", "images cannot be read and are"), leftOut[0])
	}
	if len(leftOut) > 0 && w.hasKnownOrder {
		show.Line("The rows of the skipped images are dropped, so join the embeddings to the table by path and not by position.")
	}
	if w.reembedded > 0 {
		show.Line("%s embedded again, on a black ground.",
			usertext.Count(w.reembedded, "image that an earlier release read as blank is", "images that an earlier release read as blank are"))
	}
	for _, why := range slices.Sorted(maps.Keys(w.faint)) {
		example := w.faint[why].example
		show.Line("%s read as %s", usertext.Count(w.faint[why].count, "image, "+example+", is", "images, such as "+example+", are"), why)
	}
}

// writeFile writes the index as one file on a disk. If the command is interrupted, the partial file stays beside it for a resume.
func (w *indexing) writeFile(ctx context.Context) (err error) {
	w.table.Plan = "" // Only tasks that share an index need its plan.
	// Begin creates the partial file, or resumes one of the same network (Maker), dimension and precision.
	w.partial, err = vectors.Begin(w.target.Address, w.encoder.Maker, w.encoder.Dim, w.encoder.Recipe.Engine.Precision)
	if err != nil {
		return usererror.Mark(err)
	}
	if err := w.embedAll(ctx); err != nil {
		return errors.Join(err, w.partial.Close())
	}
	// Finish writes the index, and closes and removes the partial file. It returns the paths of the images without a vector.
	w.failures.leftOut, err = w.partial.Finish(w.table)
	if err != nil {
		return err
	}
	w.reportWritten(w.table.Len()-len(w.failures.leftOut), &w.table)
	return nil
}

// reportWritten reports the size of the written index and what has changed. table is needed only for an update.
func (w *indexing) reportWritten(rows int, table *vectors.Table) {
	w.show.Line("%s: %d vectors of %d values, %.0f images/s", w.target.Address, rows, w.encoder.Dim, w.rate())
	if u := w.update; u.hasOld() && u.Replaces && rows < u.Old.Len() {
		w.show.Line("That is %d fewer than the index had before.", u.Old.Len()-rows)
	}
	w.update.reportChanges(w.show, table) // This reports how the table differs from the old one.
}

// rate is the number of images that this task has embedded per second.
func (w *indexing) rate() float64 { return float64(w.embedded) / time.Since(w.start).Seconds() }

// embedAll fills the partial file and the keys of the table.
func (w *indexing) embedAll(ctx context.Context) error {
	todo := w.readingOrder() // the rows that are yet to be embedded
	if w.needsKeysFirst() {
		if err := w.readKeys(ctx, todo); err != nil {
			return err
		}
		todo = slices.DeleteFunc(todo, w.lacksKey) // These images cannot be read.
		if err := w.completeAndCheckUpdate(); err != nil {
			return err
		}
	}
	todo, err := w.reuseVectors(ctx, todo)
	if err != nil {
		return err
	}
	if err := w.embedRows(ctx, todo, progress.Begin(ctx, "images embedded", len(todo))); err != nil {
		return err
	}
	// guardKeys refuses an index that looks like an accident, as when too many images cannot be read. It runs after the embedding too,
	// because only decoding shows that an image is broken.
	return w.guardKeys()
}

// needsKeysFirst reports whether all keys must be read before any image is embedded. That is so if vectors can be reused, which are
// found by key, or if a rebuild seems to remove too many images. Otherwise the keys are read together with the images.
func (w *indexing) needsKeysFirst() bool {
	resumes := w.partial.Len() > 0
	return resumes || w.reusesVectors() || w.rebuildSeemsToRemoveMany()
}

// reuseVectors gives rows the vectors that exist already, and returns the rows that are still without one. It overwrites rows.
func (w *indexing) reuseVectors(ctx context.Context, rows []int) (todo []int, err error) {
	if err := w.addReusedVectors(ctx); err != nil {
		return nil, err
	}
	// Releases up to 0.7.0 embedded some transparent images as blank. Their vectors are dropped, so they are embedded again.
	if err := w.forgetOutdated(ctx, rows); err != nil {
		return nil, err
	}
	todo = slices.DeleteFunc(rows, w.hasVector)
	if len(todo) < len(rows) && w.scans == nil {
		w.show.Line("%d of %d images are embedded already.", len(rows)-len(todo), len(w.images))
	}
	return todo, nil
}

// lacksKey and hasVector test a row by its key, which table.Contents has.
func (w *indexing) lacksKey(row int) bool  { return w.table.Contents[row] == vectors.Key{} }
func (w *indexing) hasVector(row int) bool { return w.partial.Has(w.table.Contents[row]) }

// completeAndCheckUpdate completes the table, whose keys were read, with the rows that an update keeps. These are the images that exist
// but cannot be read now, which get their old keys. It refuses an update that looks like an accident.
func (w *indexing) completeAndCheckUpdate() error {
	w.failures.keptRows = w.update.keepUnreadable(&w.table, w.failures.unreadableNow, w.set)
	if w.failures.keptRows > 0 {
		w.show.Line("%s.", usertext.Count(w.failures.keptRows, "image cannot be read now and keeps its embedding", "images cannot be read now and keep their embeddings"))
		// BlackGrounds says that no vector stems from a transparent image that was read as blank. The kept vectors could not be checked, so
		// the old value stays, and the next update checks them.
		w.table.BlackGrounds = w.update.Old.BlackGrounds
	}
	return w.guardKeys()
}

// reusesVectors reports whether vectors come from the old index or from the scans of shards, so that addReusedVectors has some to add.
func (w *indexing) reusesVectors() bool { return w.update.keepsVectors() || w.scans != nil }

// addReusedVectors adds the vectors of the scans, and those that an update keeps, to the partial file.
func (w *indexing) addReusedVectors(ctx context.Context) error {
	if err := w.scans.addTo(ctx, w.partial); err != nil {
		return err
	}
	if !w.update.keepsVectors() {
		return nil
	}
	return w.partial.AddOld(ctx, progress.Begin(ctx, "embeddings kept", len(w.update.Old.Contents)))
}
