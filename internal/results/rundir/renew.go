package rundir

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// renewLog replaces the step log by a new file with the same lines, and returns that open.
//
// It never renames over the log, which an earlier writer or a reader may hold open. On an SMB share, Linux before 6.17 then fails
// and deletes the target. The log is moved aside first, where currentLog finds it if this process dies between the two renames.
func renewLog(path string) (*os.File, error) {
	f, err := os.Create(path + ".tmp")
	if err != nil {
		return nil, err
	}
	if err := replaceLog(path, f); err != nil {
		return nil, errors.Join(err, f.Close(), os.Remove(f.Name()))
	}
	for _, aside := range logsAside(path) {
		_ = os.Remove(aside) // one that stays is in nobody's way
	}
	return f, nil
}

// replaceLog copies the step log to an empty file, and gives that the log's name.
func replaceLog(path string, f *os.File) error {
	current := currentLog(path)
	old, err := os.Open(current)
	if errors.Is(err, fs.ErrNotExist) {
		return os.Rename(f.Name(), path)
	}
	if err != nil {
		return err
	}
	defer old.Close() //nolint:errcheck // nothing was written
	if _, err := io.Copy(f, old); err != nil {
		return err
	}
	if err := f.Sync(); err != nil {
		return err
	}
	// The name is new each time: on SMB, that of a deleted file stays taken while somebody has it open.
	if err := os.Rename(current, fmt.Sprintf("%s%s%020d.tmp", path, asideMark, time.Now().UnixNano())); err != nil {
		return err
	}
	if _, err := io.Copy(f, old); err != nil { // what the other writer wrote before it could learn that it is replaced
		return err
	}
	return os.Rename(f.Name(), path)
}

// asideMark follows the name of a step log that is being replaced.
const asideMark = ".old-"

// logsAside lists the step logs that were moved aside, the newest last.
func logsAside(path string) (found []string) {
	entries, _ := os.ReadDir(filepath.Dir(path)) // opening the log says what is wrong
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), filepath.Base(path)+asideMark) {
			found = append(found, filepath.Join(filepath.Dir(path), e.Name()))
		}
	}
	return found
}

// currentLog returns the file that has the lines of the step log at a path.
func currentLog(path string) string {
	if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
		return path
	}
	if aside := logsAside(path); len(aside) > 0 {
		return aside[len(aside)-1]
	}
	return path
}

// HasJournal reports whether an output folder has a step log.
func HasJournal(out string) bool {
	_, err := os.Stat(currentLog(JournalFile(out)))
	return err == nil
}
