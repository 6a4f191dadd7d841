package scratch

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/metrixml/metrix/internal/storage/flock"
	"github.com/metrixml/metrix/internal/storage/owner"
)

const (
	folderPrefix = "metrix-tmp-" // folderPrefix begins the name of every Folder.
	// markName is the name of a Folder's mark: a file with the host's name and boot ID. The Folder's process keeps it locked.
	markName = ".in-use"
)

// Folder is a private temporary folder. If its process is killed, a later process on the same host removes it. That process knows a
// dead one by the Folder's mark: the system releases the lock of that file when its process ends.
type Folder struct {
	Path string

	mark     *os.File // mark is nil on a file system without locks, where nothing proves the end of a process.
	inTMPDIR bool     // inTMPDIR says that the parent is the user's private folder in TMPDIR, which goes with its last Folder.
}

// NewFolder makes a Folder in a parent, or in TMPDIR if that is "". It first removes the Folders of dead processes there. Remove or
// Keep must be called.
func NewFolder(parent string) (*Folder, error) {
	f := &Folder{inTMPDIR: parent == ""}
	if f.inTMPDIR {
		tidyTMPDIR()
	} else {
		tidy(parent)
	}
	name := folderPrefix + strings.ToLower(rand.Text()[:12])
	// If the disk is full, WithRoom empties the cache there and tries again.
	err := WithRoom(cmp.Or(parent, os.TempDir()), func() (err error) {
		if f.inTMPDIR {
			f.Path, err = makePrivateSubfolder(name) // This makes it inside the user's own folder in TMPDIR.
			return err
		}
		f.Path = filepath.Join(parent, name)
		return os.Mkdir(f.Path, 0o700)
	})
	if err != nil && f.inTMPDIR {
		return nil, fmt.Errorf("%w; set TMPDIR to a folder that can be written", err)
	}
	if err != nil {
		return nil, err
	}
	f.mark = newMark(filepath.Join(f.Path, markName))
	return f, nil
}

// newMark creates and locks a mark, or returns nil. The mark gets its text only once it is locked, and other processes ignore an empty
// mark. So none takes the Folder for abandoned in between.
func newMark(path string) *os.File {
	mark, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return nil
	}
	if locked, _ := flock.Try(mark); !locked {
		_ = mark.Close() // nothing was written
		return nil
	}
	_, _ = mark.WriteString(hostName() + "\n" + bootID() + "\n") // a folder without its mark only stays longer
	return mark
}

func hostName() string {
	name, _ := os.Hostname() // Without a host name, the boot ID still identifies the host.
	return name
}

// bootID is the same in all containers of a running Linux, and empty on other systems.
func bootID() string {
	id, _ := os.ReadFile("/proc/sys/kernel/random/boot_id")
	return strings.TrimSpace(string(id))
}

// Keep leaves the folder for the user, because it has the only copy of something. It removes the mark, so no later process deletes the
// folder.
func (f *Folder) Keep() {
	if f.mark != nil {
		_ = f.mark.Truncate(0) // Either this or the removal below is enough.
		_ = os.Remove(f.mark.Name())
		_ = f.mark.Close()
	}
}

// Remove deletes the folder with all that it has.
func (f *Folder) Remove() error {
	if f.mark != nil {
		_ = f.mark.Close() // NFS cannot delete a folder with an open file.
	}
	err := os.RemoveAll(f.Path)
	if f.inTMPDIR {
		_ = os.Remove(filepath.Dir(f.Path)) // The parent stays while it holds other folders.
	}
	return err
}

// Tidy removes the Folders of dead processes from TMPDIR and from the cache. It also restricts the permissions of a cache that is
// open to other users.
func Tidy() {
	tidyTMPDIR()
	for _, dir := range caches() {
		restrictCache(dir)
		tidy(dir)
	}
}

// tidyTMPDIR removes the Folders of dead processes from the user's private folders in TMPDIR, and then a private folder that this has
// emptied.
func tidyTMPDIR() {
	for _, dir := range existingPrivateFolders() {
		if tidy(dir) {
			_ = os.Remove(dir) // The folder stays while it holds other folders.
		}
	}
}

// tidy removes the Folders of dead processes from a parent, and reports whether there were any.
func tidy(parent string) (found bool) {
	for _, dir := range foldersIn(parent) {
		if abandoned(dir) {
			found = true
			removeMarkLast(dir)
		}
	}
	return found
}

// removeMarkLast deletes a Folder. The mark goes last, so a later process still recognises the Folder, and finishes the work, if this
// one is killed.
func removeMarkLast(dir string) {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if e.Name() != markName {
			err = errors.Join(err, os.RemoveAll(filepath.Join(dir, e.Name())))
		}
	}
	if err == nil {
		_ = os.RemoveAll(dir) // only the mark is left
	}
}

// foldersIn returns the paths of the Folders directly in a parent, whether their processes live or not.
func foldersIn(parent string) (dirs []string) {
	entries, _ := os.ReadDir(parent) // A folder that cannot be read counts as empty.
	for _, e := range entries {
		if e.IsDir() && strings.HasPrefix(e.Name(), folderPrefix) {
			dirs = append(dirs, filepath.Join(parent, e.Name()))
		}
	}
	return dirs
}

// abandoned reports whether a Folder may be removed: it is this user's, its process is certainly dead, and no other process works in a
// Folder directly inside it.
func abandoned(dir string) bool {
	mark := filepath.Join(dir, markName)
	processIsDead := markedByThisHost(mark) && owner.Mine(dir) && unlocked(mark)
	if !processIsDead {
		return false
	}
	for _, inner := range foldersIn(dir) {
		innerMark := filepath.Join(inner, markName)
		if markedByThisHost(innerMark) && !unlocked(innerMark) {
			return false
		}
	}
	return true
}

// markedByThisHost reports whether this host has written the mark at a path, and so would see its lock. Another boot ID means an
// earlier boot of this host, or another host of the same name. So such a mark counts only on a disk that no other host has mounted.
func markedByThisHost(mark string) bool {
	text, _ := os.ReadFile(mark) // a missing mark is an empty one
	// A whole mark is "HOST\nBOOT ID\n", which splits into two lines and an empty rest.
	lines := strings.Split(string(text), "\n")
	if len(lines) != 3 || lines[0] != hostName() {
		return false
	}
	return lines[1] == bootID() || onLocalDisk(mark)
}

// unlocked reports whether no process holds the lock of a file. It tries the lock, and releases it again. An error counts as locked.
func unlocked(path string) bool {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return false
	}
	defer f.Close()
	gotLock, _ := flock.Try(f)
	return gotLock
}
