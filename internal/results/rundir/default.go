package rundir

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/internal/storage/disk"
	"github.com/metrixml/metrix/internal/storage/owner"
)

// Default returns the default output folder: the first free one of runs/NAME, runs/NAME-2 and so on. With resume, it returns
// the last folder before that in which this user has begun a run, if there is one.
func Default(name string, resume bool) string {
	lastOwn := "" // stays empty without resume
	for n := 1; ; n++ {
		out := numberedFolder(name, n)
		if isFree(out) {
			return cmp.Or(lastOwn, out)
		}
		if resume && begunByUser(out) {
			lastOwn = out
		}
	}
}

// Own lists this user's runs among runs/NAME, runs/NAME-2 and so on, in that order. Unlike Default, it looks beyond a missing number.
// Holds reports whether a run was begun in a folder.
func Own(name string) []string {
	return slices.DeleteFunc(allNumbered(name), func(out string) bool { return !Holds(out) || !begunByUser(out) })
}

// SkippedForOwner returns a note on the default folders of a name that are skipped because another user owns them, or "". For a
// new run it names only empty folders, since a folder with files would be skipped anyway.
func SkippedForOwner(name string, resume bool) string {
	var skipped []string
	for _, out := range allNumbered(name) {
		isUsable := isFree(out) || begunByUser(out)
		if !isUsable && (resume || Vacant(out)) {
			skipped = append(skipped, out)
		}
	}
	return skippedNote(skipped)
}

// skippedNote words the note on skipped folders, and names the last few. It is empty if there are none.
func skippedNote(skipped []string) string {
	const mostNamed = 3
	if len(skipped) == 0 {
		return ""
	}
	last := skipped[len(skipped)-1]
	names := usertext.Line(strings.Join(skipped[max(0, len(skipped)-mostNamed):], ", "))
	if len(skipped) > mostNamed {
		names += fmt.Sprintf(" and %d more", len(skipped)-mostNamed)
	}
	if len(skipped) == 1 {
		return fmt.Sprintf("%s is skipped, since it belongs to another user id. To use it, add --out %s", names, usertext.Quote(last))
	}
	return fmt.Sprintf("%s are skipped, since they belong to other user ids. To use one, add a flag such as --out %s", names, usertext.Quote(last))
}

// allNumbered lists the default folders of a name that exist, in the order of their numbers.
func allNumbered(name string) (folders []string) {
	first := numberedFolder(name, 1)
	// disk.Fresh returns its argument, after making an NFS client see what other machines have created beside it.
	entries, _ := os.ReadDir(filepath.Dir(disk.Fresh(first))) // a folder that cannot be read has no runs
	found := map[int]string{}                                 // the folders by their numbers
	for _, e := range entries {
		out := filepath.Join(filepath.Dir(first), e.Name())
		if out == first {
			found[1] = out
			continue
		}
		// The comparison with numberedFolder rejects other spellings of a number, such as NAME-02.
		n, err := strconv.Atoi(strings.TrimPrefix(out, first+"-"))
		if err == nil && n > 1 && numberedFolder(name, n) == out {
			found[n] = out
		}
	}
	for _, n := range slices.Sorted(maps.Keys(found)) {
		folders = append(folders, found[n])
	}
	return folders
}

// DefaultOfSweep returns the first of runs/sweep, runs/sweep-2 and so on that is free, or that this user has begun. The note
// names the folders that were skipped, and is empty if there are none.
func DefaultOfSweep() (out, note string) {
	var skipped []string
	for n := 1; ; n++ {
		out = numberedFolder("sweep", n)
		if isFree(out) || begunByUser(out) {
			return out, skippedNote(skipped)
		}
		skipped = append(skipped, out)
	}
}

// numberedFolder returns the nth default folder of a name, from 1: runs/NAME, then runs/NAME-2 and so on.
func numberedFolder(name string, n int) string {
	out := filepath.Join(runsName, name)
	if n == 1 {
		return out
	}
	return fmt.Sprintf("%s-%d", out, n)
}

// isFree reports whether this user can begin a run in a folder. The folder must be vacant, that is, missing or empty.
func isFree(out string) bool {
	info, err := os.Stat(out)
	if !Vacant(out) {
		return false
	}
	if isFolder := err == nil && info.IsDir(); isFolder {
		// An empty folder is skipped only if it belongs to another user, and this one may not write to it.
		return owner.CanWrite(out) || owner.Mine(out)
	}
	return true // Make creates the folder, or reports why it cannot
}

// begunByUser reports whether this user owns a folder, or else everything in it, as in a volume that was made for the run.
func begunByUser(out string) bool {
	if owner.Mine(out) {
		return true
	}
	entries, err := contents(out) // This leaves out claims, the cluster file and unfinished files.
	foreign := func(e fs.DirEntry) bool { return !owner.Mine(filepath.Join(out, e.Name())) }
	return err == nil && len(entries) > 0 && !slices.ContainsFunc(entries, foreign)
}

// Take reserves a folder that Default has chosen for a run, and returns it. If another run has begun there since, it reserves
// the next free folder. name is the name that Default was given.
func Take(out, name string) (string, error) {
	for ; ; out = Default(name, false) {
		if err := Make(out); err != nil {
			return out, err
		}
		// Creating the coordinator's folder is the reservation: only one process succeeds, and the folder is no longer free.
		if err := os.Mkdir(Coordinator(out), 0o777); !errors.Is(err, fs.ErrExist) {
			return out, err
		}
	}
}

// GiveBack removes a folder that Take has reserved, if nothing is in it. Otherwise os.Remove fails, and the folder stays.
func GiveBack(out string) {
	_ = os.Remove(Coordinator(out))
	_ = os.Remove(out)
}
