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
// they may resume the run, and by then the folder has the new recipe, and has lost its result. The caller must hold the folder's
// claim throughout.
type Undo struct {
	out      string
	stored   *Mirror             // nil unless the output folder is in an object store; Pull and remove accept a nil Mirror
	files    map[string]keptFile // the earlier contents, by path
	logSizes map[string]int64    // the sizes of the workers' logs
	// progress is the fingerprint of the step log and the checkpoints (progressNow) from before the command.
	progress string
}

// workerLogs matches the logs of OpenLog, and none that a user keeps beside them.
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
// of the files.
func NewUndo(out string, stored *Mirror) *Undo {
	if !HasJournal(out) && !HasJournal(Twin(out)) {
		return nil
	}
	u := &Undo{out: out, stored: stored, files: map[string]keptFile{}}
	u.progress = u.progressNow()
	u.logSizes = u.find(workerLogs)
	for path := range u.replaceable() {
		content, err := os.ReadFile(path)
		info, statErr := os.Stat(path)
		if err != nil || statErr != nil {
			return nil
		}
		u.files[path] = keptFile{content, info.Mode()}
	}
	return u
}

// find returns the sizes of the files that match patterns, in the folders of the run, its twin and its refit.
func (u *Undo) find(patterns ...string) map[string]int64 {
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

// replaceable returns the files that a command writes itself, with their sizes. They include the coordinator's Raft log, and the
// files of its snapshots, which lie in coordinator/snapshots/ID/.
func (u *Undo) replaceable() map[string]int64 {
	patterns := []string{recipeName, splitName, resultName, NotesName}
	if u.stored == nil { // a mirror does not fetch these files
		patterns = append(patterns, reportName, coordinatorName+"/*", coordinatorName+"/*/*/*")
	}
	return u.find(patterns...)
}

// progressNow returns a fingerprint that changes once a worker has written a step, an evaluation or a checkpoint.
func (u *Undo) progressNow() string {
	return fmt.Sprint(u.find(logName, segmentsName+"/*", checkpointsName+"/*/"+manifestName))
}

// After takes the changes back if the error cause has ended the command before any training. It does so after a refusal, which is
// an error that the user must fix, and after the failure of a run that had already finished. In the second case the new worker
// logs stay. It returns cause, as an Undone if the changes were taken back. The workers and the coordinator must have stopped.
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
	if u.stored.Pull(ctx) != nil || u.progressNow() != u.progress {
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
	for path := range u.replaceable() {
		if _, existed := u.files[path]; !existed {
			err = errors.Join(err, u.stored.remove(ctx, path))
		}
	}
	for path, saved := range u.files {
		now, readErr := os.ReadFile(path)
		if readErr == nil && bytes.Equal(now, saved.content) {
			continue
		}
		err = errors.Join(err, os.MkdirAll(filepath.Dir(path), 0o777), disk.WriteDurably(path, saved.content))
		_ = os.Chmod(path, saved.mode) // not every file system has modes
		if m := u.stored; m != nil {
			err = errors.Join(err, m.Put(ctx, bucket.Name(path, m.local), path))
		}
	}
	return err
}

// restoreLogs deletes the workers' logs that are new, and cuts the others back to their earlier sizes.
func (u *Undo) restoreLogs() (err error) {
	for path, size := range u.find(workerLogs) {
		switch before, existed := u.logSizes[path]; {
		case !existed:
			err = errors.Join(err, os.Remove(path))
		case size > before:
			err = errors.Join(err, os.Truncate(path, before))
		}
	}
	return err
}
