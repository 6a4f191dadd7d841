package claim

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"

	"github.com/metrixml/metrix/internal/storage/disk"
	"github.com/metrixml/metrix/internal/storage/owner"
	"github.com/metrixml/metrix/internal/storage/scratch"
	"github.com/metrixml/metrix/internal/storage/vfs"
)

// sharedDisk is an output folder on a disk, in which the claims of several users must see each other. Dir exists only while it has claims.
type sharedDisk struct{ vfs.Folder }

// ReadFile reads a claim. If another user has made the file unreadable, ReadFile makes up a granted claim of an unknown owner,
// whose time of renewal is the file's modification time. The text of that claim also serves as its version.
func (d sharedDisk) ReadFile(ctx context.Context, name string, limit int64) (text []byte, version string, err error) {
	text, version, err = d.Folder.ReadFile(ctx, name, limit)
	if !errors.Is(err, fs.ErrPermission) {
		return text, version, err
	}
	info, err := os.Stat(d.Address(name))
	if err != nil {
		return nil, "", err
	}
	claim := strings.TrimSuffix(path.Base(name), extension)
	text, err = json.Marshal(Holder{Owner: claim, Command: "another user's command", Host: "an unknown host", Granted: true, Renewed: info.ModTime()})
	return text, string(text), err
}

// WriteFile writes a claim that other users can read. It does not sync the file, since no claim needs to outlast a power cut.
func (d sharedDisk) WriteFile(_ context.Context, name string, text []byte) (err error) {
	// Another process that removes the last claim also removes Dir, perhaps after makeDir has found it. The write is then repeated.
	const attempts = 3
	for range attempts {
		err = d.writeOnce(name, text)
		if !errors.Is(err, fs.ErrNotExist) {
			break
		}
	}
	return err
}

// writeOnce makes Dir, and writes a claim into it.
func (d sharedDisk) writeOnce(name string, text []byte) error {
	// WithRoom frees the cache and tries again if the disk is full.
	if err := scratch.WithRoom(d.Address(Dir), d.makeDir); err != nil {
		return err
	}
	return disk.Rewrite(d.Address(name), func(f *os.File) error {
		_ = f.Chmod(0o644) // Whatever the umask is, the folder decides who reads the claim.
		_, err := f.Write(text)
		return err
	})
}

// makeDir makes Dir, unless it is there. Dir inherits the output folder's permissions, so whoever may write the output may claim it.
func (d sharedDisk) makeDir() error {
	dir := d.Address(Dir)
	if _, err := os.Stat(dir); err == nil {
		return nil
	}
	err := os.Mkdir(dir, 0o700)
	if errors.Is(err, fs.ErrExist) {
		return nil
	}
	if err != nil {
		return err
	}
	folder, err := os.Open(dir)
	if err != nil {
		return err
	}
	owner.Inherit(folder, filepath.Dir(dir))
	return folder.Close()
}

// Remove deletes claims, and also Dir if that is then empty.
func (d sharedDisk) Remove(ctx context.Context, names ...string) error {
	defer os.Remove(d.Address(Dir)) //nolint:errcheck // Dir stays while it has other claims.
	return d.Folder.Remove(ctx, names...)
}
