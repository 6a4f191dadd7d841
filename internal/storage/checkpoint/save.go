package checkpoint

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/metrixml/metrix/internal/storage/disk"
	"github.com/metrixml/metrix/internal/storage/scratch"
)

const (
	temporaryPrefix = ".tmp-"        // prefix of a folder that is being written, or that a killed save has left
	discardedPrefix = disk.Discarded // prefix of a folder that is being deleted
	// abandonedAfter is how long a temporary folder must go without a write before it counts as abandoned.
	abandonedAfter = time.Minute
)

// Save writes the checkpoint that m describes to dir/step-%08d, creating dir if needed, and returns that folder. It fills in the
// manifest's Format and Files. files has the tensors by group; group "model" becomes model.safetensors. Save keeps this checkpoint and
// the newest keep-1 older ones, and deletes the other older ones. It leaves later steps alone, which a run that was started over may
// find.
//
// After an error without a path, nothing of this checkpoint is left and the others are unchanged. An
// error with a path says that the checkpoint was saved, but an old one could not be deleted. If dir
// already has a valid checkpoint of the same step and recipe, that one stays and is returned: the
// state after a step is a function of recipe and step. A damaged checkpoint of the step is replaced.
// One that cannot be read is an error, and so is one of another recipe, unless m.Continues accepts that
// recipe. Only one process at a time may save to dir.
func Save(dir string, m Manifest, files map[string][]Tensor, keep int) (path string, err error) {
	// If the disk is full, WithRoom frees space in the cache and saves once more.
	err = scratch.WithRoom(dir, func() (err error) {
		path, err = creator(createFile).save(dir, m, files, keep)
		return err
	})
	if err != nil {
		err = fmt.Errorf("checkpoint: save step %d to %s: %w", m.Step, dir, err)
	}
	return path, err
}

// file is the part of os.File that saving needs.
type file interface {
	io.Writer
	Sync() error
	Close() error
}

// creator creates one new file of a checkpoint. The stages of saving are its methods, so that tests can pass one whose files fail.
type creator func(path string) (file, error)

func createFile(path string) (file, error) {
	return os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o666)
}

// save is one attempt of Save. It fills a temporary folder, renames that to the checkpoint's name, and then deletes old checkpoints.
func (create creator) save(dir string, m Manifest, files map[string][]Tensor, keep int) (string, error) {
	if m.Step < 0 {
		return "", errors.New("steps start at 0")
	}
	if err := makeFolder(dir); err != nil {
		return "", err
	}
	removeLeftovers(dir)
	finalPath := filepath.Join(dir, folderName(m.Step))
	exists, err := alreadyThere(finalPath, m)
	if err != nil {
		return "", err
	}
	if exists {
		return finalPath, nil
	}
	tempPath, err := disk.MkdirTemp(dir, temporaryPrefix+folderName(m.Step)+"-")
	if err != nil {
		return "", err
	}
	if err := create.fillFolder(tempPath, m, files); err != nil {
		return "", errors.Join(err, os.RemoveAll(tempPath))
	}
	if err := publish(dir, tempPath, finalPath); err != nil {
		return "", errors.Join(err, os.RemoveAll(tempPath))
	}
	return finalPath, prune(dir, m.Step, keep)
}

// makeFolder makes dir and, where it was missing, syncs its name to the disk.
func makeFolder(dir string) error {
	if info, err := os.Stat(dir); err == nil && info.IsDir() {
		return nil
	}
	if err := os.MkdirAll(dir, 0o777); err != nil {
		return err
	}
	return disk.Sync(filepath.Dir(filepath.Clean(dir)))
}

// alreadyThere reports whether the folder final holds the checkpoint that m describes. A damaged one, or one whose manifest has
// another step, is deleted. It is an error if the folder has a checkpoint that must stay, but is another one or cannot be verified.
func alreadyThere(final string, m Manifest) (bool, error) {
	if _, err := os.Lstat(final); errors.Is(err, fs.ErrNotExist) {
		return false, nil
	} else if err != nil {
		return false, err
	}
	old, err := Verify(final) // This reads all files, and checks their hashes.
	if mayBeIntact(err) {
		return false, err
	}
	if err != nil || old.Step != m.Step {
		return false, disk.Discard(final)
	}
	isSameRecipe := old.RecipeHash == m.RecipeHash && old.Seed == m.Seed
	// m.Continues accepts another recipe that leads to the same state at this step.
	if isSameRecipe || m.Continues != nil && m.Continues(old.Recipe) {
		return true, nil
	}
	return false, fmt.Errorf("it holds this step of another recipe (run %s); choose another folder or delete that one", old.Run)
}

// fillFolder writes a file for each group of tensors and then the manifest into the folder, and syncs it to the disk. m.Progress, if
// it is set, gets a copy of the tensors' bytes.
func (create creator) fillFolder(folder string, m Manifest, files map[string][]Tensor) error {
	m.Format = Format
	m.Files = make(map[string]File, len(files))
	for group, tensors := range files {
		name := group + extension
		f, err := create.writeAndHash(filepath.Join(folder, name), func(w io.Writer) error {
			return WriteTensors(io.MultiWriter(w, cmp.Or(m.Progress, io.Discard)), tensors)
		})
		if err != nil {
			return fmt.Errorf("write %s: %w", name, err)
		}
		m.Files[name] = f
	}
	text, err := json.MarshalIndent(m, "", "  ")
	if err != nil {
		return fmt.Errorf("encode the manifest: %w", err)
	}
	_, err = create.writeAndHash(filepath.Join(folder, manifestName), func(w io.Writer) error {
		_, err := w.Write(append(text, '\n'))
		return err
	})
	if err != nil {
		return fmt.Errorf("write %s: %w", manifestName, err)
	}
	return disk.Sync(folder)
}

// writeAndHash creates one file with what content writes, syncs it to the disk and returns its size and hash.
func (create creator) writeAndHash(path string, content func(io.Writer) error) (File, error) {
	f, err := create(path)
	if err != nil {
		return File{}, err
	}
	hash := sha256.New()
	err = content(io.MultiWriter(f, hash))
	if err == nil {
		err = f.Sync()
	}
	if err := errors.Join(err, f.Close()); err != nil {
		return File{}, err
	}
	info, err := os.Stat(path)
	if err != nil {
		return File{}, err
	}
	return File{SHA256: hex.EncodeToString(hash.Sum(nil)), Bytes: info.Size()}, nil
}

// publish renames the filled folder temp to final, and syncs their parent dir. If that fails, the rename might not survive a power
// cut, so the checkpoint is deleted again.
func publish(dir, temp, final string) error {
	if err := os.Rename(temp, final); err != nil {
		return err
	}
	if err := disk.Sync(dir); err != nil {
		return errors.Join(err, disk.Discard(final))
	}
	return nil
}

// prune deletes the checkpoints older than step, except the newest keep-1 that look whole. With the
// checkpoint of step, keep of them remain. Damaged folders among the newest do not count.
func prune(dir string, step int64, keep int) error {
	newestFirst, err := listStepFolders(dir)
	if err != nil {
		return err
	}
	toKeep := keep - 1
	for _, folder := range newestFirst {
		if folder.step >= step {
			continue
		}
		// Everything stays until keep-1 whole checkpoints were seen. Of the older ones, only those that may be of a newer release stay.
		if toKeep > 0 {
			if looksComplete(folder) { // This checks the manifest and the sizes of the files, but reads no data.
				toKeep--
			}
			continue
		}
		if _, err := readManifest(folder.path); errors.Is(err, ErrNewer) || isFailedRead(err) {
			continue
		}
		if err := disk.Discard(folder.path); err != nil {
			return fmt.Errorf("saved, but an old checkpoint could not be deleted: %w", err)
		}
	}
	return nil
}

// removeLeftovers deletes what killed saves left: folders being deleted, and temporary folders in which
// nobody has written for a minute. What cannot be deleted is left: it is in nobody's way.
func removeLeftovers(dir string) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return
	}
	for _, e := range entries {
		// A discarded folder can always go. A temporary one that was written recently may belong to a save that still runs.
		isLeftover := isDraftOfStep(e.Name(), discardedPrefix)
		if isDraftOfStep(e.Name(), temporaryPrefix) {
			isLeftover = time.Since(lastWrite(filepath.Join(dir, e.Name()))) > abandonedAfter
		}
		if isLeftover && e.IsDir() {
			os.RemoveAll(filepath.Join(dir, e.Name())) //nolint:errcheck // see above
		}
	}
}

// isDraftOfStep reports whether a name consists of a prefix, the folder name of a checkpoint, and perhaps a random suffix,
// as in .tmp-step-00000100-K3X9.
func isDraftOfStep(name, prefix string) bool {
	rest, found := strings.CutPrefix(name, prefix)
	return found && draftOfStep.MatchString(rest)
}

// draftOfStep matches what follows the prefix in such a name.
var draftOfStep = regexp.MustCompile(`^step-[0-9]{8,18}(-[0-9A-Z]+)?$`)

// lastWrite returns when a folder or a file in it was last modified, or the current time if that is unknown.
func lastWrite(folder string) (last time.Time) {
	err := filepath.WalkDir(folder, func(_ string, e fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := e.Info()
		if err == nil && info.ModTime().After(last) {
			last = info.ModTime()
		}
		return err
	})
	if err != nil {
		return time.Now()
	}
	return last
}
