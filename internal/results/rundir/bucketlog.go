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
type bucketLog struct {
	store        *remote
	known        bool          // the next three fields are valid
	seen         bucket.Object // the log object at the last read or write; zero if there was none
	segments     []string      // names of the segments that this writer has read or written
	segmentBytes int64         // total bytes of these segments
	replaced     time.Time     // when this writer last wrote the whole log
}

// A short log is rewritten whole, for readers who ignore the segments. Up to tinyLog bytes that happens with every batch. Up to
// shortLog bytes it happens with the regular batches, which are more than shortLogAge apart.
const (
	tinyLog     = 128 << 10
	shortLog    = 1 << 20
	shortLogAge = 15 * time.Second
)

// read implements logFile. It lists and reads the segments before the log, since a compaction deletes them only after it has
// written the log.
func (b *bucketLog) read(whole bool) (text *logText, err error) {
	k := b.store
	now, err := k.look(logName)
	unchanged := b.known && now == b.seen
	if err != nil || unchanged && !whole { // appending does not need the segments of other writers
		return nil, err
	}
	names, err := k.List(k.ctx, segmentsName+"/")
	names = slices.DeleteFunc(names, func(name string) bool { return !isSegment(name) })
	if err != nil || unchanged && slices.Equal(names, b.segments) {
		return nil, err
	}
	b.known = false
	text = new(logText)
	text.segments, err = readSegments(k.ctx, names, func(name string) ([]byte, error) {
		// move records progress, so that reading many segments does not look like a store that hangs.
		k.move()
		segment, _, err := k.ReadVersion(k.ctx, name, math.MaxInt64)
		return segment, err
	})
	if err == nil {
		text.log, err = k.content(logName, now)
	}
	if err != nil {
		return nil, err
	}
	b.known = true
	b.seen = now
	b.segments = names
	b.segmentBytes = int64(len(text.segments))
	return text, nil
}

// write implements logFile. The first `stored` lines of all are in the store already. The others become a segment, unless the
// whole log is replaced.
func (b *bucketLog) write(all Lines, stored int, whole bool) error {
	size := b.seen.Size + b.segmentBytes
	// The whole log is also written if all of it has changed (stored is 0), or if it is short.
	whole = whole || stored == 0 || size <= tinyLog || size <= shortLog && time.Since(b.replaced) >= shortLogAge
	switch {
	// Nothing is new, and there are no segments to merge.
	case stored == len(all) && (!whole || len(b.segments) == 0):
		return nil
	case whole:
		return b.replace(all.Text())
	}
	name, text := newSegment(all[stored]), all[stored:].Text()
	if err := b.store.WriteIf(b.store.storing, name, text, bucket.Absent); err != nil {
		return err
	}
	b.segments = append(b.segments, name)
	b.segmentBytes += int64(len(text))
	return nil
}

// replace writes the whole log, and deletes the segments that it includes.
func (b *bucketLog) replace(text []byte) error {
	k := b.store
	b.known = false
	b.replaced = time.Now()
	// The upload may arrive late, and then overwrite a longer log; see repairLog.
	k.mayHaveCut.Store(true)
	err := k.WriteIf(k.storing, logName, text, b.seen.Version)
	if errors.Is(err, bucket.ErrChanged) {
		return errChanged
	}
	if err != nil {
		return err
	}
	b.seen, err = k.look(logName)
	// Another size means that another writer has replaced the log since. Its log may lack the segments' lines, so they stay.
	if err != nil || b.seen.Size != int64(len(text)) {
		return err
	}
	err = parallel.Each(k.ctx, segmentRequests, len(b.segments), func(i int) error {
		k.move()
		return k.Delete(k.ctx, b.segments[i])
	})
	b.known = err == nil
	b.segments = nil
	b.segmentBytes = 0
	return err
}

func (b *bucketLog) needsCompaction() bool { return b.segmentBytes > b.seen.Size/segmentShare }

func (*bucketLog) sync() error  { return nil }
func (*bucketLog) close() error { return nil }

// In a store without conditional writes, a delayed upload of the log can overwrite a longer log. While the run goes on, the next
// merge of rank 0 repairs that. In case the run has ended, a writer that finds itself behind after an upload adds the lines of
// the newest checkpoint.

// repairLog adds the log lines of the checkpoint of the step ahead, if this writer may have removed them. ahead is 0 if the
// writer is not behind. A repair can be delayed too, so it counts only if no later checkpoint has appeared meanwhile.
func (w *Writer) repairLog(ahead int64) error {
	for range writeTries {
		if ahead == 0 || !w.remote.mayHaveCut.Load() {
			w.remote.mayHaveCut.Store(false)
			return nil
		}
		m, err := w.manifest(ahead)
		if errors.Is(err, bucket.ErrAway) || errors.Is(err, context.Canceled) {
			return err
		}
		lines, _ := readExcerpt(m) // a manifest that is damaged, deleted or of an earlier release has no lines
		if err := w.withLog(func() error { return w.log.writeWhole(Progress{Lines: lines}) }); err != nil {
			return err
		}
		ahead, err = w.ahead(run.Step(ahead))
		if err != nil {
			return err
		}
	}
	return nil // the repair stays due
}

// RepairLog makes up for a repair that an error or Close has prevented. It takes at most limit.
func (w *Writer) RepairLog(limit time.Duration) error {
	k := w.remote
	if k == nil || !k.mayHaveCut.Load() {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(k.ctx), limit)
	defer cancel()
	again := NewWriter(ctx, w.out, k.Folder, k.name)
	defer again.Close()
	again.remote.mayHaveCut.Store(true)
	// An empty batch is of step 0, so any checkpoint counts as ahead, and the repair takes the newest.
	return again.lookAhead(&Batch{}, &Receipt{})
}
