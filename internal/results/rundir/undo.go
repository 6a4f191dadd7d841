package rundir

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/metrixml/metrix/internal/message/usererror"
	"github.com/metrixml/metrix/internal/results/claim"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/disk"
)

// Undo remembers the files of an output folder that a command changes before its workers train. Only the workers can tell whether
// they may resume the run, and by then the folder has the new recipe, and has lost its result. So a command calls NewUndo
// before it changes the folder, and After with its error. It must hold the folder's claim throughout.
type Undo struct {
	out         string              // the local output folder; with an object store, the local copy of it
	storeMirror *Mirror             // nil unless the output folder is in an object store; Pull and remove accept a nil Mirror
	files       map[string]keptFile // the earlier contents, by path
	logSizes    map[string]int64    // the sizes of the workers' logs
	// progressBefore is the progressFingerprint from before the command.
	progressBefore string
}

// workerLogs matches the files to which OpenLog sends the output of workers, and none that a user keeps beside them.
const workerLogs = logsName + "/*worker-[0-9]*.log"

// keptFile is a file as it was before the command.
type keptFile struct {
	content []byte
	mode    fs.FileMode
}

// Undone is the error of a command whose changes to the output folder were taken back.
type Undone struct{ error }

func (u Undone) Unwrap() error { return u.error }

// NewUndo saves the current state of an output folder. It returns nil if no run has begun there, or if this user cannot read one
// of the files. After accepts that nil. mirror is nil unless the output is in an object store.
func NewUndo(out string, mirror *Mirror) *Undo {
	// A run has begun if it or its twin, which may train first, has a step log.
	if !HasJournal(out) && !HasJournal(Twin(out)) {
		return nil
	}
	u := &Undo{out: out, storeMirror: mirror, files: map[string]keptFile{}}
	u.progressBefore = u.progressFingerprint()
	u.logSizes = u.sizesOfMatches(workerLogs)
	for path := range u.replaceableFiles() {
		content, err := os.ReadFile(path)
		info, statErr := os.Stat(path)
		if err != nil || statErr != nil {
			return nil
		}
		u.files[path] = keptFile{content, info.Mode()}
	}
	return u
}

// sizesOfMatches returns the size of each file that matches one of the patterns, by its path. It looks in the folders of the run,
// its twin and its refit.
func (u *Undo) sizesOfMatches(patterns ...string) map[string]int64 {
	sizes := map[string]int64{}
	for _, run := range []string{u.out, Twin(u.out), Refit(u.out)} {
		for _, pattern := range patterns {
			names, _ := fs.Glob(os.DirFS(run), pattern) // the patterns are valid
			for _, name := range names {
				path := filepath.Join(run, name)
				info, err := os.Stat(path)
				if err == nil && info.Mode().IsRegular() {
					sizes[path] = info.Size()
				}
			}
		}
	}
	return sizes
}

// replaceableFiles returns the existing files that a command writes itself, as opposed to its workers. Callers need only the paths.
// They include the coordinator's Raft log, and the files of its snapshots, which lie in coordinator/snapshots/ID/.
func (u *Undo) replaceableFiles() map[string]int64 {
	patterns := []string{recipeName, splitName, resultName, NotesName}
	if u.storeMirror == nil { // a mirror does not fetch these files
		patterns = append(patterns, reportName, coordinatorName+"/*", coordinatorName+"/*/*/*")
	}
	return u.sizesOfMatches(patterns...)
}

// progressFingerprint returns a text that changes once a worker has written a step, an evaluation or a checkpoint. It lists the paths
// and sizes of the step log, its segments and the checkpoints' manifests; Sprint sorts a map by its keys.
func (u *Undo) progressFingerprint() string {
	return fmt.Sprint(u.sizesOfMatches(journalFileName, segmentsName+"/*", checkpointsName+"/*/"+manifestName))
}

// After takes the command's changes back if it has failed with the error cause before any training. It does so in two cases:
//
//   - The error is a refusal, which the user must fix. The workers' logs are restored too.
//   - The folder had a result, which any other failure should not destroy. The new logs stay, since they explain the failure.
//
// It returns cause, as an Undone if the changes were taken back. The workers and the coordinator must have stopped.
func (u *Undo) After(ctx context.Context, cause error) error {
	// After a claim.Taken, the folder belongs to another run, and must not be touched.
	if u == nil || cause == nil || errors.As(cause, new(*claim.Taken)) {
		return cause
	}
	isRefusal := usererror.Is(cause)
	_, hadResult := u.files[ResultFile(u.out)]
	if !isRefusal && !hadResult {
		return cause
	}
	// Nothing is undone if a worker has trained meanwhile, or if that is unknown because the store's files cannot be fetched.
	if u.storeMirror.Pull(ctx) != nil || u.progressFingerprint() != u.progressBefore {
		return cause
	}
	err := u.restoreFiles(ctx)
	if isRefusal {
		err = errors.Join(err, u.restoreLogs())
	}
	if err != nil {
		return fmt.Errorf("%w; the output folder could not be restored (%v), so repeat the run's first command with --resume", cause, err)
	}
	return Undone{cause}
}

// restoreFiles deletes the replaceable files that are new, and writes the saved ones back, also to the object store.
func (u *Undo) restoreFiles(ctx context.Context) (err error) {
	for path := range u.replaceableFiles() {
		if _, existed := u.files[path]; !existed {
			err = errors.Join(err, u.storeMirror.remove(ctx, path)) // deletes the local file, and the object if there is a store
		}
	}
	for path, saved := range u.files {
		now, readErr := os.ReadFile(path)
		if readErr == nil && bytes.Equal(now, saved.content) {
			continue
		}
		err = errors.Join(err, os.MkdirAll(filepath.Dir(path), 0o777), disk.WriteDurably(path, saved.content))
		_ = os.Chmod(path, saved.mode) // not every file system has modes
		// The object's name is the file's path below the mirror's local folder.
		if m := u.storeMirror; m != nil {
			err = errors.Join(err, m.Put(ctx, bucket.Name(path, m.local), path))
		}
	}
	return err
}

// restoreLogs deletes the workers' logs that are new, and cuts the others back to their earlier sizes.
func (u *Undo) restoreLogs() (err error) {
	for path, size := range u.sizesOfMatches(workerLogs) {
		switch before, existed := u.logSizes[path]; {
		case !existed:
			err = errors.Join(err, os.Remove(path))
		case size > before:
			err = errors.Join(err, os.Truncate(path, before))
		}
	}
	return err
}
