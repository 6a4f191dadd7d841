package parts

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"syscall"
	"time"

	"github.com/metrixml/metrix/internal/clock"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/disk"
	"github.com/metrixml/metrix/internal/storage/owner"
	"github.com/metrixml/metrix/internal/storage/vfs"
)

// diskProtocol implements the interface protocol for the folder dir on a disk, with links and renames where a bucket has
// conditional writes. The interface is in folder.go.
type diskProtocol struct {
	files vfs.Folder // the same folder as dir; files.Address(name) is the path of a file in it
	dir   string
}

// writeMark writes a task's heartbeat. It overwrites the file in place and truncates it only afterwards, so that another task never
// finds it empty.
func (d diskProtocol) writeMark(_ context.Context, name, content string) error {
	if err := os.MkdirAll(d.dir, 0o777); err != nil {
		return err
	}
	path := d.files.Address(name)
	// If the mark is a link to a file of another result, Unshare first replaces it by a copy, so that the write leaves that alone.
	if err := disk.Unshare(path); err != nil {
		return err
	}
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE, 0o666)
	if err != nil {
		return err
	}
	_, err = file.WriteString(content)
	return errors.Join(err, file.Truncate(int64(len(content))), file.Close())
}

// look returns the size and the version of a small file. It reads the file instead of its attributes, which NFS caches. The
// version changes with the contents. No small file is larger than a manifest, whose limit therefore applies.
func (d diskProtocol) look(ctx context.Context, name string) (bucket.Object, error) {
	content, version, err := d.files.ReadFile(ctx, name, maxManifestBytes)
	return bucket.Object{Size: int64(len(content)), Version: version}, err
}

// create fills the file draft, and gives it the name of a part by a hard link. Unlike a rename, a link fails if the name exists, so
// a finished part is never replaced. The name draft is removed in any case.
func (d diskProtocol) create(ctx context.Context, name, draft string, fill func(*os.File) error) error {
	draftPath, partPath := d.files.Address(draft), d.files.Address(name)
	defer os.Remove(draftPath)
	if err := d.fillFile(draft, fill); err != nil {
		return err
	}
	err := os.Link(draftPath, partPath)
	if err != nil {
		nameIsTaken := errors.Is(err, fs.ErrExist) || exists(ctx, d.files, name)
		if !nameIsTaken { // Any other failure is taken to mean that the file system has no hard links.
			err = os.Rename(draftPath, partPath)
		}
	}
	_ = disk.Sync(d.dir) // Some network file systems cannot sync a folder.
	return err
}

// commit replaces the manifest by c.manifest, provided that the base, which is the manifest that the job began from, is still
// current. If a rival task has deleted this task's intent, the try fails because that file is gone. commit then starts again with a
// new intent, after a random pause that grows with each try.
func (d diskProtocol) commit(ctx context.Context, c commit) (err error) {
	const tries = 20
	for try := range tries {
		err = d.tryCommit(ctx, c)
		if !isGone(err) {
			break
		}
		// jittered picks between half of the pause and all of it, with the clock as its seed, so that rivals fall out of step.
		pause := jittered(time.Duration(try)*firstPause, uint64(time.Now().UnixNano()))
		if err := clock.Sleep(ctx, pause); err != nil {
			return err
		}
	}
	return err
}

// tryCommit writes the new manifest under the name of an intent, and then renames that file to ManifestName. In between, it first
// deletes all other intents, and then checks that the base is still current. That order keeps two tasks from both committing: one of
// them either finds the other's manifest in place of the base, or has lost its intent and so cannot rename it.
func (d diskProtocol) tryCommit(ctx context.Context, c commit) error {
	intent := c.plan.newIntentName()
	defer os.Remove(d.files.Address(intent)) // After the rename it is not there.
	err := d.fillFile(intent, func(file *os.File) error {
		_, err := file.Write(c.manifest)
		return err
	})
	if err != nil {
		return err
	}
	entries, err := d.files.List(ctx, "")
	if err != nil {
		return err
	}
	var rivals []string
	for _, e := range entries {
		if e.Name != intent && isIntent(e.Name) {
			rivals = append(rivals, e.Name)
		}
	}
	if err := d.files.Remove(ctx, rivals...); err != nil {
		return err
	}
	if _, err := c.checkBase(ctx); err != nil { // The error is an ErrOvertaken if another manifest has replaced the base.
		return err
	}
	if err := disk.Replace(d.files.Address(intent), d.files.Address(ManifestName)); err != nil {
		return err
	}
	_ = disk.Sync(d.dir) // Some network file systems cannot sync a folder.
	return nil
}

// fillFile makes a new file with the permissions of the manifest, and syncs it.
func (d diskProtocol) fillFile(name string, fill func(*os.File) error) error {
	if err := os.MkdirAll(d.dir, 0o777); err != nil {
		return err
	}
	file, err := os.Create(d.files.Address(name))
	if err != nil {
		return err
	}
	owner.Inherit(file, d.files.Address(ManifestName)) // Without a manifest, the file keeps the default permissions.
	err = fill(file)
	if err == nil {
		err = file.Sync()
	}
	return errors.Join(err, file.Close())
}

// refusesLateCommits reports that a commit fails if another one overtakes it after its check of the base. The task that commits first
// has deleted the intent that the late one would rename.
func (diskProtocol) refusesLateCommits(context.Context) bool { return true }

// removeIfEmpty deletes the folder itself if it has no files.
func (d diskProtocol) removeIfEmpty() {
	_ = syscall.Rmdir(d.dir) // The call fails if files are left.
}
