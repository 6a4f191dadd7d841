package rundir

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"

	"github.com/metrixml/metrix/internal/numeric/parallel"
	"github.com/metrixml/metrix/internal/storage/bucket"
)

// An object cannot be appended to. So the new lines of a long log go into segments: immutable objects in a folder beside it. The
// lines of a run are the lines of its log and of all segments. Where both have a line, the log's line wins.
//
// Compaction writes the whole log, and then deletes the segments that went into it. A reader therefore reads the segments first,
// and skips any that are gone. On a disk, segments occur only in the copy of a run from an object store.

// segmentShare says that a log is compacted when its segments exceed a quarter of it. Each line is then uploaded up to seven times.
const segmentShare = 4

// segmentRequests is how many segments are read or deleted at a time.
const segmentRequests = 32

// newSegment returns a unique name for a segment that begins with the line first: its step, and random letters, as in
// steps.pending/000000001200-K7QX2MNB4ZTA.jsonl.
func newSegment(first line) string {
	return fmt.Sprintf("%s/%012d-%s.jsonl", segmentsName, first.step(), rand.Text()[:12])
}

// isSegment reports whether an object is a segment of some run.
func isSegment(object string) bool {
	return path.Base(path.Dir(object)) == segmentsName && path.Ext(object) == ".jsonl"
}

// segmentsIn lists the paths of the segments in an output folder on a disk.
func segmentsIn(out string) (paths []string) {
	names, _ := fs.Glob(os.DirFS(out), segmentsName+"/*.jsonl") // the pattern is valid
	for _, name := range names {
		paths = append(paths, filepath.Join(out, name))
	}
	return paths
}

// readSegments returns the joined text of the named segments, and skips any that no longer exist.
func readSegments(ctx context.Context, names []string, read func(name string) ([]byte, error)) ([]byte, error) {
	texts := make([][]byte, len(names))
	err := parallel.Each(ctx, segmentRequests, len(names), func(i int) (err error) {
		texts[i], err = read(names[i])
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return err
	})
	return slices.Concat(texts...), err
}

// pullSegments makes the local copies of segments match the segments among objects: it downloads missing ones and deletes the rest.
// objects are the names in the object store, which may belong to several runs.
func (m *Mirror) pullSegments(ctx context.Context, objects []string) error {
	// toDownload begins as all segments of the store, and loses those that have a local copy.
	toDownload := map[string]bool{}
	for _, object := range objects {
		if isSegment(object) {
			toDownload[object] = true
		}
	}
	// Each step log marks the folder of a run. A local segment there that the store no longer has is deleted, and any other need
	// not be downloaded again.
	for _, object := range objects {
		if path.Base(object) != journalFileName {
			continue
		}
		for _, copied := range segmentsIn(filepath.Join(m.local, path.Dir(object))) {
			name := bucket.Name(copied, m.local)
			if inStore := toDownload[name]; !inStore {
				_ = os.Remove(copied) // the log has its lines
			}
			delete(toDownload, name)
		}
	}
	// readSegments serves here only to download in parallel, and to skip the segments that are gone.
	_, err := readSegments(ctx, slices.Collect(maps.Keys(toDownload)), func(name string) ([]byte, error) {
		return nil, m.Get(ctx, name, filepath.Join(m.local, filepath.FromSlash(name)))
	})
	return err
}
