package checkpoint

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"syscall"

	"github.com/metrixml/metrix/internal/storage/disk"
)

// ErrNone is returned by Find for a folder without any checkpoint: a fresh start.
var ErrNone = errors.New("there is no checkpoint")

// Skipped is a checkpoint that Find has passed over because it is damaged, with the reason.
type Skipped struct {
	Path   string
	Reason error
}

// stepName matches the name of a checkpoint's folder. At most 18 digits always fit an int64.
var stepName = regexp.MustCompile(`^step-([0-9]{8,18})$`)

// folderName returns the name of the checkpoint of the state after the given number of updates.
func folderName(step int64) string { return fmt.Sprintf("step-%08d", step) }

// StepOf returns the step in the name of a checkpoint's folder. ok is false for any other name.
func StepOf(name string) (step int64, ok bool) {
	match := stepName.FindStringSubmatch(name)
	if match == nil {
		return 0, false
	}
	step, err := strconv.ParseInt(match[1], 10, 64)
	return step, err == nil && folderName(step) == name // A name with surplus zeros is refused, so that a step has only one folder.
}

// stepFolder is a folder with the name of a checkpoint.
type stepFolder struct {
	path string
	step int64
}

// listStepFolders returns the checkpoints of dir, newest first. It looks only at the names of their folders. A dir that is missing,
// or is no folder, has none.
func listStepFolders(dir string) ([]stepFolder, error) {
	entries, err := os.ReadDir(disk.Fresh(dir)) // Fresh returns the path, and makes an NFS client see what other machines have written.
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("checkpoint: the folder %s %w: %w", dir, ErrUnreadable, err)
	}
	var found []stepFolder
	for _, e := range entries {
		if step, ok := StepOf(e.Name()); ok && e.IsDir() {
			found = append(found, stepFolder{filepath.Join(dir, e.Name()), step})
		}
	}
	slices.SortFunc(found, func(a, b stepFolder) int { return cmp.Compare(b.step, a.step) })
	return found, nil
}

// Find returns the newest checkpoint of dir whose files are all there with the right hashes, and
// the newer ones that it skipped, which are damaged. The error is ErrNone if dir holds no checkpoint at all.
// It is ErrNewer if a newer release has continued the run there, and ErrUnreadable if a checkpoint cannot be read;
// an older checkpoint is then not taken. Find also fails if all checkpoints are damaged.
func Find(dir string) (path string, skipped []Skipped, err error) { return find(dir, Verify) }

// find is Find with Verify or VerifyCached.
func find(dir string, verify func(folder string) (Manifest, error)) (path string, skipped []Skipped, err error) {
	found, err := listStepFolders(dir)
	if err != nil {
		return "", nil, err
	}
	for _, folder := range found {
		err = folder.check(verify)
		if err == nil {
			return folder.path, skipped, nil
		}
		if mayBeIntact(err) {
			return "", nil, err
		}
		skipped = append(skipped, Skipped{folder.path, err})
	}
	if len(skipped) > 0 {
		return "", skipped, fmt.Errorf("checkpoint: none of the %d checkpoints in %s is usable; the newest: %w", len(skipped), dir, skipped[0].Reason)
	}
	return "", nil, fmt.Errorf("checkpoint: %s: %w", dir, ErrNone)
}

// After returns the newest checkpoint of dir that is later than step and whose files are all there with
// the right hashes, or else "". It reads only the checkpoints whose folder names have a later step. Unlike
// Find, it skips damaged ones silently, and those of a newer release too. Its only error is ErrUnreadable.
func After(dir string, step int64) (path string, err error) {
	found, err := listStepFolders(dir)
	for _, folder := range found {
		if folder.step <= step {
			break
		}
		switch err := folder.check(Verify); {
		case err == nil:
			return folder.path, nil
		case errors.Is(err, ErrUnreadable):
			return "", err
		}
	}
	return "", err
}

// mayBeIntact reports whether an error of Verify leaves open that the checkpoint is whole. Any other error shows damage.
func mayBeIntact(err error) bool { return errors.Is(err, ErrNewer) || errors.Is(err, ErrUnreadable) }

// check compares all files of the checkpoint with its manifest, by Verify or VerifyCached. It also checks that the manifest has
// the step in the folder's name.
func (s stepFolder) check(verify func(folder string) (Manifest, error)) error {
	m, err := verify(s.path)
	if errors.Is(err, ErrUnreadable) {
		return fmt.Errorf("%w; try again when it can be read, or move it away if it is lost", err)
	}
	if err == nil && m.Step != s.step {
		err = fmt.Errorf("checkpoint: %s cannot be used: its manifest says step %d", s.path, m.Step)
	}
	return err
}

// looksComplete reports whether a checkpoint has a valid manifest, and its files have their sizes. It serves the deletion of old
// checkpoints (save.go). Unlike check, it reads no data, so that saving stays cheap.
func looksComplete(s stepFolder) bool {
	manifest, err := readManifest(s.path)
	if err != nil || manifest.Step != s.step {
		return false
	}
	for name, listed := range manifest.Files {
		info, err := os.Stat(filepath.Join(s.path, name))
		if err != nil || info.Size() != listed.Bytes {
			return false
		}
	}
	return true
}
