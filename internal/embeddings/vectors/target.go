package vectors

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"

	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/disk"
	"github.com/metrixml/metrix/internal/storage/parts"
	"github.com/metrixml/metrix/internal/storage/scratch"
	"github.com/metrixml/metrix/internal/storage/vfs"
)

// An index is written in one of three ways:
//
//   - One task writes a file on a disk. It collects the vectors in a Partial (partial.go), and Target.Folder is empty.
//   - Tasks write temporary parts, which are joined into one file. That is so for any file that is in a bucket or has several tasks.
//   - Tasks write a folder of parts, which is itself the index (Target.InParts). Only a Parquet index has this form.
//
// vfs.WorkName gives the address beside the index at which unfinished work is kept.

// stagedSuffix ends the name of the folder in which the parts of one file wait until they are joined.
const stagedSuffix = ".parts"

// scansSuffix ends the name of the folder of scans. A dataset that comes in several files, called shards, is embedded before its labels
// are known. The scan of a shard holds its vectors until they are joined to the rows of the index.
const scansSuffix = ".shards"

// Target is the destination of an index that a command writes. It remembers what was there when it was opened, so that it notices
// if another command writes the index meanwhile. Several processes, called tasks, may share the work; Task says which one this is.
type Target struct {
	Address string // the path of the index, or its address in a bucket
	Task    parts.Task
	Exists  bool // a complete index, or some other file, is there
	// Folder is where parts are written. It is Address for an index in parts, another folder for parts that are joined into one file,
	// and empty if one task writes a file on a disk, through a Partial.
	Folder string

	// Manifest is the manifest of the index in parts that OpenTarget found, or nil.
	Manifest *parts.Manifest

	releaseClaim     func()     // ends the claim that keeps other commands from writing the file; nil without a claim
	parent           vfs.Folder // the folder that holds the file, on a disk or in a bucket
	name             string     // name of the file in parent
	foundFileVersion string     // what fileVersion returned in OpenTarget; empty if there was no file
}

// OpenTarget finds what is at a path or an address. A task that works alone keeps other commands from writing that path, until Close.
func OpenTarget(ctx context.Context, address string, task parts.Task) (t *Target, err error) {
	t = &Target{Address: Clean(address), Task: task}
	if _, err := formatOf(t.Address); err != nil { // The extension must be .npy or .parquet.
		return nil, err
	}
	t.parent, t.name, err = vfs.OpenParent(ctx, t.Address)
	if err == nil && t.onDisk() && task.Alone() {
		t.releaseClaim, err = disk.Claim(t.Address)
	}
	if err != nil {
		return nil, err
	}
	if err := t.survey(ctx); err != nil {
		t.Close()
		return nil, err
	}
	return t, nil
}

// onDisk reports whether the index is on a disk, and not in a bucket.
func (t *Target) onDisk() bool { return t.parent.Store() == nil }

// survey finds what exists at Address, and chooses Folder. An existing index keeps its form. A new index is in parts if it is
// Parquet and tasks share it.
func (t *Target) survey(ctx context.Context) (err error) {
	t.foundFileVersion, err = t.fileVersion(ctx)
	if err != nil {
		return err
	}
	t.Exists = t.foundFileVersion != ""
	if !t.onDisk() || !t.Task.Alone() { // The work is done in parts. Unless Folder is changed below, they are joined into one file.
		t.Folder = vfs.WorkName(t.Address, stagedSuffix)
	}
	// Only a .parquet address (PartExtension) without a file can be a folder of parts.
	if t.Exists || path.Ext(t.Address) != PartExtension {
		return nil
	}
	t.Manifest, err = manifestAt(ctx, t.Address)
	// No file is at the .parquet address. If finished or unfinished parts are there, the index is in parts. If there are none, it will
	// be in parts when several tasks share it, or when the address is a folder already.
	t.Exists = err == nil
	hasParts := t.Exists || errors.Is(err, parts.ErrUnfinished)
	if !hasParts && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if hasParts || !t.Task.Alone() || isDir(t.Address) {
		t.Folder = t.Address
	}
	return nil
}

// fileVersion returns the size of the file, a space, and the version that its disk or bucket gives it. It is empty if there is no file.
func (t *Target) fileVersion(ctx context.Context) (string, error) {
	object, err := t.parent.Stat(ctx, t.name)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return "", nil
	case t.onDisk() && err != nil:
		return "", nil // Whoever writes there meets the error, too.
	case t.onDisk() && path.Ext(t.Address) == PartExtension && isDir(t.Address):
		return "", nil // A folder of parts is no file.
	}
	return fmt.Sprint(object.Size, " ", object.Version), err
}

// InParts reports whether the index is, or is to be, a folder of parts.
func (t *Target) InParts() bool { return t.Folder == t.Address }

// Old reads the table of the existing index.
func (t *Target) Old(ctx context.Context) (*Table, error) {
	return tableOf(readAt(ctx, t.Address, skipVectors))
}

// Changed reports whether the file was written since OpenTarget.
func (t *Target) Changed(ctx context.Context) (bool, error) {
	version, err := t.fileVersion(ctx)
	return err == nil && version != t.foundFileVersion, err
}

// Published reports whether the index with the given plan, a hash of its model and its images, was completed since OpenTarget.
// The error is a parts.ErrOvertaken if an index with another plan was.
func (t *Target) Published(ctx context.Context, plan string) (bool, error) {
	// current is a copy of the target that describes what is there at present, so that Header reads the new index. That is either a new
	// file, or parts with a new manifest.
	current := *t
	changed, err := t.Changed(ctx)
	if changed {
		current.Manifest = nil // The new index is a file.
	} else if err == nil && t.InParts() {
		current.Manifest, err = currentAt(ctx, t.Address) // The manifest is nil if the folder has none yet.
		changed = !current.Manifest.Same(t.Manifest)
	}
	if !changed || err != nil {
		return false, err
	}
	header, err := current.Header(ctx)
	if err == nil && header.Plan != plan {
		err = fmt.Errorf("%s %w", t.Address, parts.ErrOvertaken)
	}
	return err == nil, err
}

// Version identifies the index that OpenTarget found, and is empty if there was none. The ID of temporary parts includes it, so that
// no later job uses their names.
func (t *Target) Version() string {
	if t.Manifest != nil {
		return t.Manifest.ID + t.Manifest.Commit // Commit is random, and tells two manifests with the same ID apart.
	}
	return t.foundFileVersion
}

// Scans is the address of the folder of scans; see scansSuffix.
func (t *Target) Scans() string { return vfs.WorkName(t.Address, scansSuffix) }

// HasScans reports whether the folder Scans exists on this disk.
func (t *Target) HasScans() bool { return isDir(t.Scans()) }

// Scratch returns an empty Partial in an unlinked file, of which nothing outlasts the process. m identifies the model, and dim is the
// length of a vector. The file lies beside the index, or in the local cache if the index is in a bucket.
func (t *Target) Scratch(m Maker, dim int) (*Partial, error) {
	dir := filepath.Dir(t.Address)
	if !t.onDisk() {
		dir = bucket.Cache()
		if err := os.MkdirAll(dir, 0o777); err != nil {
			return nil, err
		}
	}
	scratch.MakeRoom(dir) // This empties metrix's cache if the disk or the quota is nearly full.
	file, err := os.CreateTemp(dir, ".new-*.tmp")
	if err != nil {
		return nil, fmt.Errorf("%w; choose another file with --out", err)
	}
	p, err := newPartial(t.Address, m, dim, "") // The precision only identifies a file that can be resumed, so it is left empty.
	err = errors.Join(err, os.Remove(file.Name()))
	if err == nil {
		p.file = file
		p.nameless = true
		err = p.loadKeys() // In an empty file, this only writes the header.
	}
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return p, nil
}

// Publish writes the index as one file, with the vectors that p has for the rows of a table. It refuses if another command has written the
// file since OpenTarget. On a disk, the file takes the place of a folder of parts.
func (t *Target) Publish(ctx context.Context, p *Partial, table Table) error {
	// fill writes the new file under a temporary name. Its check comes last, directly before the file is put in place.
	fill := func(f *os.File) error {
		// writeEmbedded leaves out the rows for which p has no vector. Their paths, which it returns, are not needed here.
		if _, err := p.writeEmbedded(f, table); err != nil {
			return err
		}
		if t.onDisk() {
			if err := t.syncAndClaim(f); err != nil {
				return err
			}
		}
		return t.checkUnchanged(ctx, table.Plan)
	}
	switch {
	case !t.onDisk():
		// t.foundFileVersion is the object's size, a space and the store's own version. UploadIf fails if the object no longer has that.
		_, version, _ := strings.Cut(t.foundFileVersion, " ")
		return vfs.UploadIf(ctx, t.parent.Store(), t.name, version, fill)
	case t.InParts():
		return t.replaceFolder(ctx, fill)
	}
	return disk.WriteOutput(t.Address, fill)
}

// syncAndClaim syncs the new file, and keeps other tasks from publishing their files until Close. A task that works alone has had
// that claim since OpenTarget.
func (t *Target) syncAndClaim(f *os.File) error {
	err := f.Sync()
	if err == nil && t.releaseClaim == nil {
		t.releaseClaim, err = disk.Claim(t.Address)
	}
	return err
}

// checkUnchanged fails if the index file, or parts with another plan, have been published since OpenTarget.
func (t *Target) checkUnchanged(ctx context.Context, plan string) error {
	changed, err := t.Changed(ctx)
	if changed {
		return fmt.Errorf("%s %w", t.Address, parts.ErrOvertaken)
	}
	if err == nil && t.InParts() {
		_, err = t.Published(ctx, plan) // Parts of the same plan may be replaced, so only the error matters.
	}
	return err
}

// replaceFolder puts a file in the place of the folder of parts. Between two renames, readers find the parts at asideOf.
func (t *Target) replaceFolder(ctx context.Context, fill func(*os.File) error) error {
	if err := checkOnlyParts(ctx, t.Address); err != nil {
		return err
	}
	folder, err := filepath.EvalSymlinks(t.Address)
	if err != nil {
		return err
	}
	aside := asideOf(folder)
	// An interrupted command may have left a folder under that name.
	if err := disk.Discard(aside); err != nil && !errors.Is(err, fs.ErrNotExist) && isDir(aside) {
		return err
	}
	// WriteLike fills a temporary file, which gets the permissions of the manifest, and renames it to folder. The callback moves the
	// parts out of the way just before that.
	err = disk.WriteLike(folder, filepath.Join(folder, parts.ManifestName), func(f *os.File) error {
		if err := fill(f); err != nil {
			return err
		}
		return os.Rename(folder, aside)
	})
	if err != nil {
		return err
	}
	_ = os.RemoveAll(aside) // What stays is hidden, and the index is complete.
	return nil
}

// checkOnlyParts refuses a folder whose deletion would take a user's file with it.
func checkOnlyParts(ctx context.Context, address string) error {
	folder, err := parts.Open(ctx, address)
	if err != nil {
		return err
	}
	defer folder.Close()
	name, err := folder.Foreign(ctx) // This names a file that does not belong to the parts, or is empty.
	if name != "" {
		return fmt.Errorf("it also has %q, which is no part of the index", name)
	}
	return err
}

// asideOf returns the hidden name that a folder of parts has while a file replaces it.
func asideOf(address string) string {
	return filepath.Join(filepath.Dir(address), disk.Discarded+filepath.Base(address))
}

// Close lets other commands write the file.
func (t *Target) Close() {
	if t.releaseClaim != nil {
		t.releaseClaim()
	}
	_ = t.parent.Close() // Publish has reported what was written.
}
