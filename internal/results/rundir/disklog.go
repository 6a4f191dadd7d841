package rundir

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/metrixml/metrix/internal/storage/disk"
	"github.com/metrixml/metrix/internal/storage/owner"
)

// diskLog is the step log on a disk. A writer appends only to a file that it has created, so the lines of two writers never mix.
//
// Replacing the file is a compare-and-swap without locks. A writer makes a draft, deletes the drafts of all others, checks that
// the log is still the file that it has read, and renames its draft. If two writers overlap, one of them sees the other's log
// or has lost its draft.
//
// A merge (journal.go) calls read and then write. The error errChanged says that another writer was faster, and the merge is then repeated.
// Segments are small files with further lines, which are made only in an object store. If the folder has some, their lines are merged
// into the log.
type diskLog struct {
	path     string
	isCached bool        // the last read or write has succeeded, so read may skip a file that still matches lastStat
	lastStat fs.FileInfo // the log file at the last read or write; nil if there was none
	ownFile  *os.File    // the open log; nil unless this writer has created the file of lastStat

	segments []string // paths of the segments that were read with the log
}

// These marks follow the step log's name in the names of a draft, and of an old log that was moved aside.
const (
	draftMark = ".next-"
	asideMark = ".old-"
)

// statShared describes a file that another node may have replaced or appended to. It opens the file, since only then does an NFS
// client ask the server for its size.
func statShared(path string) (fs.FileInfo, error) {
	f, err := os.Open(disk.Fresh(path))
	if err != nil {
		return nil, err
	}
	defer f.Close() //nolint:errcheck // nothing was written
	return f.Stat()
}

// isUnchanged reports whether the file at path is the one of the last read or write, and has not grown since. If there was no
// file then, it reports whether there is still none.
func (d *diskLog) isUnchanged(path string) bool {
	currentStat, err := statShared(path)
	if d.lastStat == nil {
		return errors.Is(err, fs.ErrNotExist)
	}
	return err == nil && os.SameFile(currentStat, d.lastStat) && currentStat.Size() == d.lastStat.Size()
}

// read implements logFile. It returns the text of the log and of its segments, or nil if the file is still as this writer last saw it.
// A missing log counts as empty. The argument, which asks to look for new segments, is ignored.
func (d *diskLog) read(bool) (text *logText, err error) {
	if d.isCached && d.lastStat != nil && d.isUnchanged(d.path) {
		return nil, nil
	}
	// The log may now be another writer's file, so this writer gives up its own. If closing loses lines, the merge finds them missing.
	_ = d.close()
	d.isCached = false
	d.segments = segmentsIn(filepath.Dir(d.path))
	text = new(logText)
	text.segments, err = readSegments(context.Background(), d.segments, os.ReadFile)
	if err != nil {
		return nil, err
	}
	path := currentLog(d.path)
	// The file is described before it is read, so that any lines which arrive in between make it count as changed.
	d.lastStat, err = statShared(path)
	if err == nil {
		text.log, err = os.ReadFile(path)
	}
	if errors.Is(err, fs.ErrNotExist) {
		d.lastStat = nil
		err = nil
	}
	d.isCached = err == nil
	return text, err
}

// write implements logFile. The first storedCount lines of all are in the file already. If that is 0 and the file is not empty, the
// file is rewritten. The other lines are appended only if this writer has created the file, and there are no segments.
// The last argument, which asks to leave no segment, is ignored, since no write leaves one.
func (d *diskLog) write(all Lines, storedCount int, _ bool) (err error) {
	keepsStoredLines := d.lastStat != nil && (storedCount > 0 || d.lastStat.Size() == 0)
	// inPlace says that the file that was read needs at most further lines. Segments have to be merged into a new file.
	inPlace := keepsStoredLines && len(d.segments) == 0
	switch {
	// The log has all lines already.
	case inPlace && storedCount == len(all) && d.isUnchanged(d.path):
		return nil
	case inPlace && d.ownFile != nil:
		err = d.append(all[storedCount:].Text())
	// The file is missing, needs other lines, or is another writer's.
	default:
		err = d.replace(all.Text())
	}
	// Another writer may have replaced the log meanwhile, and the lines are then not in it.
	if err == nil && !d.isUnchanged(d.path) {
		err = errChanged
	}
	d.isCached = err == nil
	return err
}

// append adds text to the file of this writer.
func (d *diskLog) append(text []byte) (err error) {
	end := d.lastStat.Size()
	if _, err := d.ownFile.WriteAt(text, end); err != nil {
		return err
	}
	d.lastStat, err = d.ownFile.Stat()
	// NFS reports a failed write late, so after a wrong size Sync is asked for the error. If it has none, somebody else has written.
	if err == nil && d.lastStat.Size() != end+int64(len(text)) {
		return cmp.Or(d.ownFile.Sync(), errChanged)
	}
	return err
}

// sync implements logFile. It flushes the log to the disk. After a failure of its own file, the next read does not trust the cache.
func (d *diskLog) sync() error {
	if d.ownFile != nil { // only this descriptor reports its failed writes
		err := d.ownFile.Sync()
		d.isCached = d.isCached && err == nil
		return err
	}
	err := disk.Sync(currentLog(d.path))
	if errors.Is(err, fs.ErrNotExist) { // the log is being replaced by a file that is synced
		return nil
	}
	return err
}

// needsCompaction is always false, since every write merges the segments into the log.
func (*diskLog) needsCompaction() bool { return false }

// replace writes text to a new file, makes that the log, and keeps it open.
func (d *diskLog) replace(text []byte) error {
	_ = d.close() // text includes the lines of the closed file
	if err := os.MkdirAll(filepath.Dir(d.path), 0o777); err != nil {
		return err
	}
	draft, err := os.Create(d.path + draftMark + rand.Text() + ".tmp")
	if err != nil {
		return err
	}
	owner.Inherit(draft, currentLog(d.path)) // The draft gets the permissions and, if possible, the owner of the old log.
	_, err = draft.Write(text)
	err = errors.Join(err, draft.Sync())
	if err == nil {
		err = d.swap(draft.Name())
	}
	if err == nil {
		d.ownFile = draft
		d.removeSegments()
		d.lastStat, err = draft.Stat()
		return err
	}
	_ = draft.Close()
	_ = os.Remove(draft.Name()) // if this fails, the next writer deletes the draft
	// Another writer has deleted the draft or moved the log, so the merge has to be repeated.
	if errors.Is(err, fs.ErrNotExist) {
		return errChanged
	}
	return err
}

// removeSegments deletes the segments whose lines the log has now. A segment that stays only repeats those lines.
func (d *diskLog) removeSegments() {
	for _, segment := range d.segments {
		_ = os.Remove(segment)
		_ = os.Remove(filepath.Dir(segment)) // succeeds after the last segment
	}
	d.segments = nil
}

// swap renames a draft to the name of the log, if the log is unchanged.
//
// It never renames over the log, which an earlier writer or a reader may hold open. On an SMB share, Linux before 6.17 then fails
// and deletes the target. The log is moved aside first, where currentLog finds it if this process dies between the two renames.
func (d *diskLog) swap(draft string) error {
	// The other drafts are deleted before the log is checked, so that no writer who has passed that check can still rename its draft.
	for _, other := range besideLog(d.path, draftMark) {
		if other == draft {
			continue
		}
		if err := os.Remove(other); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	current := currentLog(d.path)
	if !d.isUnchanged(current) {
		return errChanged
	}
	outdated := besideLog(d.path, asideMark) // the old logs, which are deleted once the draft is the log
	if d.lastStat != nil {                   // There is a log to move aside.
		// The name is new each time: on SMB, the name of a deleted file stays taken while somebody has the file open.
		aside := fmt.Sprintf("%s%s%020d-%s.tmp", d.path, asideMark, time.Now().UnixNano(), rand.Text())
		if err := os.Rename(current, aside); err != nil {
			return err
		}
		if !d.isUnchanged(aside) { // the log's writer has appended before it could notice the swap
			return errChanged
		}
		outdated = append(outdated, aside)
	}
	if err := os.Rename(draft, d.path); err != nil {
		return err
	}
	for _, aside := range outdated {
		_ = os.Remove(aside) // a leftover file does no harm
	}
	return nil
}

// close implements logFile. It closes this writer's file, if there is one. The diskLog stays usable.
func (d *diskLog) close() error {
	ownFile := d.ownFile
	d.ownFile = nil
	if ownFile == nil {
		return nil
	}
	return ownFile.Close()
}

// besideLog lists the files whose names begin with the step log's name and mark, sorted by name.
func besideLog(path, mark string) (found []string) {
	entries, _ := os.ReadDir(filepath.Dir(path)) // opening the log reports any problem with the folder
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), filepath.Base(path)+mark) {
			found = append(found, filepath.Join(filepath.Dir(path), e.Name()))
		}
	}
	return found
}

// currentLog returns the file that has the lines of the step log at a path. That is the path itself, unless a swap has moved the log
// aside and has not yet renamed its draft. It is then the newest of the old logs, whose names sort by time.
func currentLog(path string) string {
	if _, err := os.Stat(disk.Fresh(path)); !errors.Is(err, fs.ErrNotExist) {
		return path
	}
	if aside := besideLog(path, asideMark); len(aside) > 0 {
		return aside[len(aside)-1]
	}
	return path
}

// HasJournal reports whether an output folder has a step log.
func HasJournal(out string) bool {
	_, err := os.Stat(currentLog(JournalFile(out)))
	return err == nil
}
