package rundir

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"slices"
	"strings"

	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/internal/storage/vfs"
	"github.com/metrixml/metrix/run"
)

// The losses before a checkpoint depend on everything that has led to it, including the images and the keys that a resume may
// change. They stay in the step log when the run trains on, so they identify that run long after the checkpoint is deleted.

// LossDigest hashes the losses of the RecentSteps up to a step, in the run that has the checkpoint m at an address. For a run
// that has not reached the step, it hashes the losses up to the run's end. The digest is empty if the log has a gap there, or
// cannot be read. Only a bucket that does not answer is an error, since it may have the log.
func LossDigest(ctx context.Context, address string, m checkpoint.Manifest, step run.Step) (string, error) {
	// The excerpt is the end of the step log, which a checkpoint carries in its manifest. A best model has none, nor has a checkpoint
	// of an earlier release.
	excerpt, _ := readExcerpt(m)
	recent := excerpt.Records()
	digest := digestLosses(recent, step)
	// The stored log is needed only if the excerpt lacks some of the steps. A checkpoint outside a run's folder has no such log.
	if digest != "" || RunOf(address) == "" {
		return digest, nil
	}
	// The folder of the run, or of its refit, is two levels above the checkpoint.
	parts := strings.Split(strings.TrimRight(vfs.Abs(address), "/"), "/")
	stored, err := fetchJournal(ctx, strings.Join(parts[:len(parts)-2], "/"))
	if errors.Is(err, bucket.ErrAway) {
		return "", err
	}
	records := slices.Concat(stored, recent)
	end := run.Step(m.Step)
	for _, rec := range records {
		end = max(end, rec.Step)
	}
	return digestLosses(records, min(step, end)), ctx.Err()
}

// digestLosses hashes the losses of the RecentSteps up to a step, or returns "" if one is missing. Of two records of a step, the later counts.
func digestLosses(records []scoring.StepRecord, last run.Step) string {
	last = max(last, 1) // a run whose best model is its initial one is known by its first loss
	first := max(1, last-RecentSteps+1)
	losses := make([]*scoring.Loss, last-first+1)
	for _, rec := range records {
		if rec.Loss != nil && first <= rec.Step && rec.Step <= last {
			losses[rec.Step-first] = rec.Loss
		}
	}
	if slices.Contains(losses, nil) {
		return ""
	}
	sum := sha256.New()
	for _, loss := range losses {
		fmt.Fprintf(sum, "%016x", math.Float64bits(loss.Total))
	}
	return hex.EncodeToString(sum.Sum(nil))
}

// fetchJournal is ReadJournal of an output folder that may be in an object store.
func fetchJournal(ctx context.Context, address string) (records []scoring.StepRecord, err error) {
	err = vfs.With(ctx, address, func(out vfs.Folder) (err error) {
		if store := out.Store(); store != nil {
			records, err = readStoredJournal(ctx, store)
		} else {
			records, err = ReadJournal(address)
		}
		return err
	})
	return records, err
}

// readStoredJournal reads the step log and its segments from an object store.
func readStoredJournal(ctx context.Context, store *bucket.Folder) ([]scoring.StepRecord, error) {
	read := func(name string) ([]byte, error) {
		text, _, err := store.ReadVersion(ctx, name, math.MaxInt64)
		return text, err
	}
	names, err := store.List(ctx, segmentsName+"/")
	if err != nil {
		return nil, err
	}
	var text logText
	text.segments, err = readSegments(ctx, slices.DeleteFunc(names, func(name string) bool { return !isSegment(name) }), read)
	if err != nil {
		return nil, err
	}
	text.log, err = read(journalFileName)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	lines, _, err := text.parse(store.Address(journalFileName))
	return lines.Records(), err
}
