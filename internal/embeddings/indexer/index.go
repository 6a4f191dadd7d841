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
	"github.com/metrixml/metrix/internal/storage/bucket"
)

// Progress is told what a user should know, by one goroutine at a time. How far the work is goes through the context (package progress).
type Progress interface {
	Line(format string, args ...any)
}

// indexing is an index in the making.
type indexing struct {
	show    Progress
	encoder *encoder.Encoder
	set     *dataset.Set
	target  *vectors.Target
	update  *Update // may be nil
	images  []setImage
	table   vectors.Table // its keys are zero for images that were not read yet, or cannot be
	partial *vectors.Partial
	threads int
	remote  bool // the images are in a bucket
	raw     bool // they are in a raw pack, so that reading a key reads the pixels
	ordered bool // they are the rows of a table or of shards

	pieces *Pieces // nil unless the images are those of one piece after the other
	scans  *scans  // nil unless they have the vectors of all images

	start    time.Time
	embedded int      // images that this task has given to the network
	redone   int      // those of them that an earlier release has embedded as blank
	missing  []string // the paths that it has left out

	toldOfLabels bool // see checkTable

	skipBroken  bool     // any number of images may be unreadable
	unsupported []string // the files that are no rows because of their format
	kept        int      // the rows of an update that cannot be read now, and keep their vectors

	mu       sync.Mutex             // guards show and the following
	unread   []int                  // images that are there but cannot be read now
	faults   int                    // those of them that are not for want of permission
	vanished map[string]bool        // the files of planned images that are gone
	faint    map[string]faintImages // by the reason
	broken   map[int]error          // nil if broken images are named at once; in a scan, nobody knows yet whether they are rows
}

// faintImages are images of which next to nothing is left.
type faintImages struct {
	count   int
	example string
}

// Write embeds all images of a set and writes the index, or this task's parts of it. Vectors that an interrupted command or the index of
// an update has are not computed again. update may be nil.
func Write(ctx context.Context, e *encoder.Encoder, show Progress, source Source, target *vectors.Target, update *Update) error {
	w := newIndexing(e, show, target, update)
	w.skipBroken = source.SkipBroken
	return w.write(ctx, source)
}

func newIndexing(e *encoder.Encoder, show Progress, target *vectors.Target, update *Update) *indexing {
	return &indexing{show: show, encoder: e, target: target, update: update, threads: e.Embedders[0].Threads, start: time.Now(), faint: map[string]faintImages{}}
}

// take makes the images of a source those of w. The plan stays.
func (w *indexing) take(source Source) (err error) {
	plan := w.table.Plan
	w.images, w.table, err = listImages(w.encoder, source)
	w.table.Plan = plan
	if w.update.hasOld() && w.update.keepsVectors() { // The old rows stay as they are, whichever precision the new ones have.
		w.table.Precision = w.update.Old.Precision
	}
	w.set = source.Set
	w.remote = bucket.Is(source.Data) && source.Layout == dataset.LayoutPack
	_, w.raw = source.Packed()
	w.broken = nil
	w.vanished = map[string]bool{}
	return err
}

func (w *indexing) dropLongColumns(t *vectors.Table) {
	for _, name := range vectors.DropLongColumns(t) {
		w.show.Line("The column %q is not stored, because it has a cell of more than %d bytes.", name, vectors.MaxCell)
	}
}

// write embeds a whole source.
func (w *indexing) write(ctx context.Context, source Source) error {
	err := w.take(source)
	if err != nil {
		return err
	}
	w.unsupported = withoutConverted(source.Unread, w.table.Paths)
	if err := w.checkReadable(0, w.table.Len()); err != nil {
		return err
	}
	w.update.keepPaths(&w.table)
	if err := w.notePlanned(ctx); err != nil {
		return err
	}
	w.dropLongColumns(&w.table)
	if w.target.Folder == "" {
		err = w.writeFile(ctx)
	} else {
		err = w.writeParts(ctx)
	}
	if err != nil {
		return err
	}
	w.ordered = len(w.missing) > 0 && source.Order() != nil
	w.tellLeftOut()
	return nil
}

// tellLeftOut says which images are missing or faint.
func (w *indexing) tellLeftOut() {
	show := w.show
	if len(w.missing) > 0 {
		show.Line("%d images cannot be read and are left out, such as %s", len(w.missing), w.missing[0])
	}
	if len(w.missing) > 0 && w.ordered {
		show.Line("The rows of the skipped images are dropped, so join the embeddings to the table by path and not by position.")
	}
	if w.redone > 0 {
		show.Line("%d images that an earlier release read as blank are embedded again, on a black ground.", w.redone)
	}
	for _, why := range slices.Sorted(maps.Keys(w.faint)) {
		show.Line("%d images, such as %s, are read as %s", w.faint[why].count, w.faint[why].example, why)
	}
}

// writeFile writes a file on a disk, beside which its partial file waits if the command is interrupted.
func (w *indexing) writeFile(ctx context.Context) (err error) {
	w.table.Plan = ""
	w.partial, err = vectors.Begin(w.target.Address, w.encoder.Maker, w.encoder.Dim, w.encoder.Recipe.Engine.Precision)
	if err != nil {
		return usererror.Mark(err)
	}
	if err := w.embedAll(ctx); err != nil {
		return errors.Join(err, w.partial.Close())
	}
	w.missing, err = w.partial.Finish(w.table)
	if err != nil {
		return err
	}
	w.tellWritten(w.table.Len()-len(w.missing), &w.table)
	return nil
}

// tellWritten says what the index has. Its table is needed only for an update.
func (w *indexing) tellWritten(rows int, table *vectors.Table) {
	w.show.Line("%s: %d vectors of %d values, %.0f images/s", w.target.Address, rows, w.encoder.Dim, w.rate())
	if u := w.update; u.hasOld() && u.Replaces && rows < u.Old.Len() {
		w.show.Line("That is %d fewer than the index had before.", u.Old.Len()-rows)
	}
	w.update.tell(w.show, table)
}

func (w *indexing) rate() float64 { return float64(w.embedded) / time.Since(w.start).Seconds() }

// embedAll fills the partial file and the keys of the table.
func (w *indexing) embedAll(ctx context.Context) error {
	todo := w.readingOrder()
	if w.hasVectors() || w.partial.Len() > 0 || w.doubtsRebuild() { // The keys are needed before the first image is embedded.
		if err := w.readKeys(ctx, todo); err != nil {
			return err
		}
		todo = slices.DeleteFunc(todo, w.lacksKey)
		if err := w.checkUpdate(); err != nil {
			return err
		}
	}
	if err := w.addOld(ctx); err != nil {
		return err
	}
	if err := w.forgetOutdated(ctx, todo); err != nil {
		return err
	}
	readable := len(todo)
	todo = slices.DeleteFunc(todo, w.hasVector)
	if len(todo) < readable && w.scans == nil {
		w.show.Line("%d of %d images are embedded already.", readable-len(todo), len(w.images))
	}
	if err := w.embedRows(ctx, todo, progress.Begin(ctx, "images embedded", len(todo))); err != nil {
		return err
	}
	return w.guardKeys() // Only decoding shows that an image is broken.
}

func (w *indexing) lacksKey(row int) bool  { return w.table.Contents[row] == vectors.Key{} }
func (w *indexing) hasVector(row int) bool { return w.partial.Has(w.table.Contents[row]) }

// checkUpdate completes the table, whose keys were read, with the rows that an update keeps. It refuses one that looks like an accident.
func (w *indexing) checkUpdate() error {
	w.kept = w.update.keep(&w.table, w.unread, w.set)
	if w.kept > 0 {
		w.show.Line("%d images cannot be read now and keep their embeddings.", w.kept)
		w.table.BlackGrounds = w.update.Old.BlackGrounds // The next update looks at them.
	}
	return w.guardKeys()
}

// hasVectors reports whether addOld adds any.
func (w *indexing) hasVectors() bool { return w.update.keepsVectors() || w.scans != nil }

// addOld adds the vectors of the scans, and those that an update keeps, to the partial file.
func (w *indexing) addOld(ctx context.Context) error {
	if err := w.scans.addTo(ctx, w.partial); err != nil {
		return err
	}
	if !w.update.keepsVectors() {
		return nil
	}
	return w.partial.AddOld(ctx, progress.Begin(ctx, "embeddings kept", len(w.update.Old.Contents)))
}
