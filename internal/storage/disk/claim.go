package disk

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/metrixml/metrix/internal/storage/flock"
)

// Claim keeps other commands from writing path until release is called or the process ends. It does not wait: its only error
// is that another command has the claim. The lock is held on a hidden file beside path, since path itself is replaced when it is
// written. Where that file cannot be made or locked, as on a file system without locks, nobody is kept out.
func Claim(path string) (release func(), err error) {
	if isStream(path) {
		return func() {}, nil
	}
	target, _, err := outputOf(path)
	if err != nil {
		target = path // The write that follows meets the same error.
	}
	name := filepath.Join(filepath.Dir(target), unfinishedPrefix+filepath.Base(target)+".lock.tmp")
	for {
		f, err := os.OpenFile(name, os.O_RDWR|os.O_CREATE, 0o666)
		if os.IsPermission(err) { // The lock file may belong to another user.
			f, err = os.Open(name)
		}
		if err != nil {
			return func() {}, nil
		}
		if info, err := f.Stat(); err == nil && info.Size() == 0 && !isLink(name) {
			const groupWritesOthersRead = 0o064
			_ = f.Chmod(info.Mode() | groupWritesOthersRead) // others must open the file to see its lock, whatever the umask is
		}
		if _, busy := TryLock(f); busy {
			_ = f.Close() // nothing was written
			return nil, fmt.Errorf("another command is writing %s; repeat this one when that has ended", path)
		}
		if !wasRemoved(f) {
			return func() { _, _ = os.Remove(name), f.Close() }, nil // a lock file that stays does no harm
		}
		_ = f.Close() // The last owner removed the file before it was locked here.
	}
}

// wasRemoved reports whether the name of an open file no longer leads to it.
func wasRemoved(f *os.File) bool {
	opened, err := f.Stat()
	now, statErr := os.Stat(f.Name())
	return os.IsNotExist(statErr) || err == nil && statErr == nil && !os.SameFile(opened, now)
}

// Lockable reports whether the file system of a folder has file locks. Lustre and NFS can be mounted without.
func Lockable(folder string) bool {
	f, err := os.CreateTemp(folder, unfinishedPrefix+"*.tmp")
	if err != nil {
		return true // The next write there reports what is wrong.
	}
	defer func() { _, _ = f.Close(), os.Remove(f.Name()) }()
	locked, _ := TryLock(f)
	return locked
}

// TryLock locks f until it is closed. busy says that somebody else has the lock. If both results are false, the file system has
// no locks.
func TryLock(f *os.File) (locked, busy bool) { return flock.Try(f) }
