package rundir

import (
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/metrixml/metrix/internal/numeric/parallel"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/run"
)

// bucketLog is the step log in an object store. New lines are stored as segments, which are small objects beside the log.
// From time to time the whole log is replaced by a conditional write, and the segments are deleted.
//
// journalFileName is the name of the log's object, and segmentsName that of the folder of segments. Uploads run under store.uploadCtx, and
// other requests under store.ctx. The Writer's lock of the log (withLog) guards a bucketLog.
type bucketLog struct {
	store        *remote
	isCached     bool          // the next three fields describe the store as this writer last saw it, so read may skip the download
	lastStat     bucket.Object // the log object at the last read or write; zero if there was none
	segments     []string      // names of the segments that this writer has read or written
	segmentBytes int64         // total bytes of these segments
	replacedAt   time.Time     // when this writer last wrote the whole log
}

// A short log is rewritten whole, for programs that ignore the segments. Up to tinyLogBytes that happens with every write. Up to
// shortLogBytes it happens if the last rewrite is at least shortLogAge ago.
const (
	tinyLogBytes  = 128 << 10
	shortLogBytes = 1 << 20
	shortLogAge   = 15 * time.Second
)

// read implements logFile. It returns nil if nothing has changed since this writer's last read or write. Unless whole is set, only
// a change of the log object counts, and not new segments.
//
// It lists and reads the segments before the log, since a compaction deletes them only after it has written the log.
func (b *bucketLog) read(whole bool) (text *logText, err error) {
	store := b.store
	stat, err := store.metadata(journalFileName) // stat is zero if there is no log yet.
	if err != nil {
		return nil, err
	}
	logIsUnchanged := b.isCached && stat == b.lastStat
	if logIsUnchanged && !whole { // appending does not need the segments of other writers
		return nil, nil
	}
	names, err := store.List(store.ctx, segmentsName+"/")
	if err != nil {
		return nil, err
	}
	names = slices.DeleteFunc(names, func(name string) bool { return !isSegment(name) })
	if logIsUnchanged && slices.Equal(names, b.segments) {
		return nil, nil
	}
	b.isCached = false // It stays false if a download fails.
	text = new(logText)
	text.segments, err = readSegments(store.ctx, names, func(name string) ([]byte, error) {
		// Reading many segments must not look like a store that hangs.
		store.noteProgress()
		segment, _, err := store.ReadVersion(store.ctx, name, math.MaxInt64) // The size has no limit.
		return segment, err
	})
	if err == nil {
		text.log, err = store.content(journalFileName, stat)
	}
	if err != nil {
		return nil, err
	}
	b.isCached = true
	b.lastStat = stat
	b.segments = names
	b.segmentBytes = int64(len(text.segments))
	return text, nil
}

// write implements logFile. The first storedCount lines of all are in the store already. The others become a segment, unless the
// whole log is replaced. That happens if whole is set, if no line is stored yet, or if the log is short.
func (b *bucketLog) write(all Lines, storedCount int, whole bool) error {
	size := b.lastStat.Size + b.segmentBytes
	isShort := size <= tinyLogBytes || size <= shortLogBytes && time.Since(b.replacedAt) >= shortLogAge
	replaces := whole || storedCount == 0 || isShort
	hasNewLines := storedCount != len(all)
	if replaces && (hasNewLines || len(b.segments) > 0) {
		return b.replace(all.Text())
	}
	if !hasNewLines {
		return nil
	}
	// A segment's name has the step of its first line, and random letters. Absent makes the write fail if that name exists.
	name, text := newSegment(all[storedCount]), all[storedCount:].Text()
	if err := b.store.WriteIf(b.store.uploadCtx, name, text, bucket.Absent); err != nil {
		return err
	}
	b.segments = append(b.segments, name)
	b.segmentBytes += int64(len(text))
	return nil
}

// replace writes the whole log, and deletes the segments that it includes. It returns errChanged if the log is no longer the version
// that this writer has last seen. The caller then reads it again, and merges.
func (b *bucketLog) replace(text []byte) error {
	store := b.store
	b.isCached = false
	b.replacedAt = time.Now()
	// The upload may arrive late, and then overwrite a longer log; see repairLog.
	store.mayHaveTruncatedLog.Store(true)
	err := store.WriteIf(store.uploadCtx, journalFileName, text, b.lastStat.Version)
	if errors.Is(err, bucket.ErrChanged) {
		return errChanged
	}
	if err != nil {
		return err
	}
	b.lastStat, err = store.metadata(journalFileName)
	// Another size means that another writer has replaced the log since. Its log may lack the segments' lines, so they stay.
	if err != nil || b.lastStat.Size != int64(len(text)) {
		return err
	}
	// Up to segmentRequests segments are deleted at a time.
	err = parallel.Each(store.ctx, segmentRequests, len(b.segments), func(i int) error {
		store.noteProgress()
		return store.Delete(store.ctx, b.segments[i])
	})
	b.isCached = err == nil
	b.segments = nil
	b.segmentBytes = 0
	return err
}

// needsCompaction reports whether the segments have grown so large, relative to the log, that they should be merged into it. The
// limit is the fraction 1/segmentShare of the log.
func (b *bucketLog) needsCompaction() bool { return b.segmentBytes > b.lastStat.Size/segmentShare }

// sync and close implement logFile. They have nothing to do, since an object is durable once it is written.
func (*bucketLog) sync() error  { return nil }
func (*bucketLog) close() error { return nil }

// The rest of this file repairs the log.
//
// In a store without conditional writes, a delayed upload of the log can overwrite a longer log. While the run goes on, the next
// merge of rank 0 repairs that. In case the run has ended, a writer that finds itself behind after an upload adds the lines of
// the newest checkpoint.

// repairLog adds the log lines of a later checkpoint, if this writer may have removed them. ahead is that checkpoint's step, or 0
// if the writer is not behind. replace sets mayHaveTruncatedLog, and this method clears it once no repair is due.
// A repair can be delayed too, so it counts only if no later checkpoint has appeared meanwhile.
func (w *Writer) repairLog(ahead int64) error {
	for range writeTries {
		if ahead == 0 || !w.remote.mayHaveTruncatedLog.Load() {
			w.remote.mayHaveTruncatedLog.Store(false)
			return nil
		}
		m, err := w.manifest(ahead)
		if errors.Is(err, bucket.ErrAway) || errors.Is(err, context.Canceled) {
			return err
		}
		// A checkpoint's manifest has an excerpt of the log.
		lines, _ := readExcerpt(m) // a manifest that is damaged, deleted or of an earlier release has no lines
		// writeWhole merges these lines with the stored ones, and replaces the log.
		if err := w.withLog(func() error { return w.log.writeWhole(Progress{Lines: lines}) }); err != nil {
			return err
		}
		// w.ahead returns the step of a checkpoint that is later still, or 0, which ends the loop.
		ahead, err = w.ahead(run.Step(ahead))
		if err != nil {
			return err
		}
	}
	return nil // the repair stays due
}

// RepairLog makes up for a repair that an error or Close has prevented. It takes at most limit.
func (w *Writer) RepairLog(limit time.Duration) error {
	store := w.remote
	if store == nil || !store.mayHaveTruncatedLog.Load() {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(store.ctx), limit)
	defer cancel()
	// w may be closed, so a new writer with its own context does the repair.
	repairer := NewWriter(ctx, w.out, store.Folder, store.name)
	defer repairer.Close()
	repairer.remote.mayHaveTruncatedLog.Store(true)
	// An empty batch is of step 0, so any checkpoint counts as ahead, and the repair takes the newest.
	return repairer.checkForLaterCheckpoint(&Batch{}, &Receipt{})
}
