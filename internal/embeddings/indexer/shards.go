package indexer

import (
	"context"
	"fmt"
	"io"
	"os"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/embeddings/vectors"
	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/message/progress"
	"github.com/metrixml/metrix/internal/message/usererror"
	"github.com/metrixml/metrix/internal/numeric/parallel"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/parts"
)

// A shard is here one of the files of a dataset, as in WebDataset, and not a share of a batch. Shards are embedded as they are read,
// before their labels are known. The scan of a shard has its vectors and rows, and is stored as a part in the folder Target.Scans.
// One task then opens the dataset from the scans, finds each row's vector by its key, and writes the index.
//
// The receiver w is one task's state (index.go). Its field update describes the index that exists already, and is nil without one;
// its methods accept nil. w.target is where the index goes, w.pieces the dataset, and w.partial a temporary file of vectors by key.
// A key is the hash of an image's contents. w.images and w.table have the rows that are in work, which are one shard's or one part's.

// scans are the stored scans of all shards.
type scans struct {
	*parts.Manifest // Its Parts are the names of the scans in folder.
	folder          *parts.Folder
	bytes           []int64 // size of the vectors at the start of each scan, in bytes
}

// writeShards writes the index of a set of shards, usually from their scans. In three cases it opens them as one set instead
// (writeWhole): if the engine's vectors depend on the batch, if there are fewer local shards than tasks and no scans exist yet, or if
// scanning ends in dataset.ErrWhole, because the pixels depend on the rows.
func (w *indexing) writeShards(ctx context.Context, shards *dataset.ShardPieces) (err error) {
	update, target := w.update, w.target
	// The job has one part for each shard. Its ID covers all that decides the vectors, but not how the labels are read. With
	// Published, the scans are temporary, since the result is the index. Supersede allows the deletion of another job's unfinished
	// parts.
	job := &parts.Job{
		Address: target.Scans(), ID: w.pieces.vectorsID(w.encoder), Parts: shards.Len(), Ext: ".scan",
		Published: w.publishedCallback(), Supersede: w.deletesOthers(), Note: w.show.Line,
	}
	fewLocalShards := shards.Len() < target.Task.Count && !bucket.Is(w.pieces.source.Data)
	switch {
	case w.isLate(): // Other tasks have completed this very index.
		err = w.completeAlready(ctx, w.table.Plan) // Plan is the hash that identifies the index.
	case update != nil && update.Refusal != nil: // Another index exists, and the user has not asked to replace it.
		return usererror.Mark(update.Refusal)
	case !w.encoder.BatchInvariant, fewLocalShards && !target.HasScans():
		err = w.writeWhole(ctx)
	default:
		err = w.scanAndJoin(ctx, shards, job)
		// The error of another task arrives as text, so dataset.ErrWhole is recognised by the code in its message.
		needsWhole := err != nil && event.WholeShards.In(err.Error())
		if !needsWhole {
			return err
		}
		// The scans are given up, and all images are decoded again, so the list of faint images (dataset.Split.Faint) starts anew.
		w.faint = map[string]faintImages{}
		err = w.writeWhole(ctx)
	}
	if err == nil && target.Task.Rank == 0 {
		job.Tidy(ctx) // The index was completed without this task's scans, but some may be left in their folder.
	}
	return err
}

// scanAndJoin completes the job with the functions that write a scan and join all scans, and runs it. This task embeds the images of
// the shards that it takes, except those whose vectors an update keeps. scanAndJoin returns when some task has completed the index.
func (w *indexing) scanAndJoin(ctx context.Context, shards *dataset.ShardPieces, job *parts.Job) (err error) {
	w.partial, err = w.target.Scratch(w.encoder.Maker, w.encoder.Dim)
	if err != nil {
		return usererror.Mark(err)
	}
	defer w.partial.Close()
	oldKeys := map[vectors.Key]bool{}
	if w.update.keepsVectors() {
		if err := w.loadOld(ctx); err != nil {
			return err
		}
		// A scan omits the vectors that the old index has, so it is valid only together with that index. The ID says so.
		job.ID = planOfUpdate(job.ID, w.update.Old)
		for _, key := range w.update.Old.Contents {
			oldKeys[key] = true
		}
	}
	job.ID += w.target.Version() // This identifies the existing index, so no later job uses these scans' names.
	job.Progress = countParts(ctx, "shards embedded")
	job.Write = func(ctx context.Context, shard int, f *os.File) error {
		w.partial.Clear() // Drop the vectors of a scan that was abandoned.
		return shards.Scan(ctx, shard, f, func(images *dataset.Set, out io.Writer) (map[int]error, error) {
			return w.embedScanned(progress.With(ctx, nil), images, oldKeys, out) // The images of one shard show no progress of their own.
		})
	}
	joined := false // Finish runs in only one of the tasks, and joined says that this one has written the index.
	job.Finish = func(ctx context.Context, folder *parts.Folder, m *parts.Manifest) error {
		err := w.joinScans(ctx, shards, &scans{Manifest: m, folder: folder})
		joined = err == nil
		return err
	}
	outcome, err := job.Do(ctx, w.target.Task)
	if err != nil {
		return explainOthers(err)
	}
	if !joined {
		w.reportLeftOut() // The task that has written the index has reported its missing and faint images already.
	}
	if !joined || outcome.Written < shards.Len() {
		w.show.Line("%s is complete; this task has embedded %d of the %d shards.", w.target.Address, outcome.Written, shards.Len())
	}
	return nil
}

// embedScanned is a dataset.ScanVisitor that writes the vectors of the images whose keys are not in oldKeys. It returns the error of
// each broken image, by its row.
func (w *indexing) embedScanned(ctx context.Context, images *dataset.Set, oldKeys map[vectors.Key]bool, out io.Writer) (map[int]error, error) {
	if err := w.takePiece(images); err != nil { // The shard's images become w.images and w.table.
		return nil, err
	}
	w.failures.inScan = map[int]error{} // While this is not nil, broken images are collected, since they may turn out to be no rows.
	rows := w.readingOrder()
	if err := w.readKeys(ctx, rows); err != nil { // This fills w.table.Contents.
		return nil, err
	}
	var toEmbed, oldRows []int
	for _, row := range rows {
		if oldKeys[w.table.Contents[row]] {
			oldRows = append(oldRows, row)
		} else {
			toEmbed = append(toEmbed, row)
		}
	}
	// Releases up to 0.7.0 embedded some transparent images as blank. Those that are now laid over black are embedded again.
	if w.hasOutdated() {
		outdated, err := w.onBlack(ctx, oldRows)
		if err != nil {
			return nil, err
		}
		toEmbed = append(toEmbed, outdated...)
	}
	if err := w.embedRows(ctx, toEmbed, func(int) {}); err != nil { // The function would count progress.
		return nil, err
	}
	// The vectors move from the partial file into the scan.
	return w.failures.inScan, w.partial.Drain(out)
}

// joinScans opens the dataset from the scans of all shards, and writes the index.
func (w *indexing) joinScans(ctx context.Context, shards *dataset.ShardPieces, stored *scans) error {
	scanned, err := shards.Open(ctx, stored.folder, stored.Manifest)
	if err != nil {
		return usererror.Mark(err)
	}
	stored.bytes = scanned.Written
	source := w.pieces.source
	source.Set = scanned.Set // This copy of the source gets the set that the scans describe.
	if w.update.mustKeepOtherLayout(source.Layout) {
		return dataset.ErrWhole // ReopenSource can keep the old layout, but only for a whole set.
	}
	if text := source.LeftOut(); text != "" { // These are the notes of the set, such as which images it leaves out.
		w.show.Line("%s", text)
	}
	w.scans = stored // Writing then takes the vectors from the scans (addTo), and embeds nothing.
	w.failures.unsupported = source.Unread
	if scanned.Read == nil { // scanned.Set has all rows.
		return w.write(ctx, source)
	}
	// The rows have yet to be read: a part at a time where possible, or else all at once.
	writesParts := w.target.Folder != "" // Folder is where the parts of the index go.
	if writesParts && !w.update.keepsVectors() {
		return w.joinRanges(ctx, scanned)
	}
	source.Set, err = scanned.Read(0, scanned.Summary.Rows)
	if err != nil {
		return err
	}
	return w.write(ctx, source)
}

// joinRanges writes the same parts as indexing.write would, but holds the rows of only one part at a time. These are parts of the
// index, which are ranges of rows, and not scans.
func (w *indexing) joinRanges(ctx context.Context, scanned dataset.Scanned) error {
	total := scanned.Summary.Rows
	rowsPerPart := partRows(total)
	partCount := (total + rowsPerPart - 1) / rowsPerPart
	// The function loads the rows of one part into w, and returns their positions in the whole index.
	return w.writePieces(ctx, w.table.Plan, partCount, scanned.Summary, func(part int) (positions []int, err error) {
		source := w.pieces.source
		source.Set, err = scanned.Read(part*rowsPerPart, min((part+1)*rowsPerPart, total))
		if err == nil {
			err = w.useSource(source)
		}
		if err != nil {
			return nil, err
		}
		for row := range w.images {
			positions = append(positions, part*rowsPerPart+row)
		}
		return positions, w.readKeys(progress.With(ctx, nil), w.readingOrder())
	})
}

// addTo adds the vectors of the scans to a partial file. s may be nil.
func (s *scans) addTo(ctx context.Context, partial *vectors.Partial) error {
	if s == nil {
		return nil
	}
	added := progress.Begin(ctx, "shards joined", len(s.bytes))
	const concurrentReads = 8
	return parallel.Each(ctx, concurrentReads, len(s.bytes), func(k int) error {
		defer added(1)
		file, err := s.folder.Read(ctx, s.Manifest.Parts[k])
		if err != nil {
			return err
		}
		defer file.Close()
		if err := partial.AddDrained(file, s.bytes[k]); err != nil {
			return fmt.Errorf("%s cannot be read: %w; repeat the command, and delete this part first if it is damaged", s.folder.Address(s.Manifest.Parts[k]), err)
		}
		return nil
	})
}
