package vectors

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/disk"
)

// openObject opens the folder of an object in a bucket, and returns the object's name in it.
func openObject(ctx context.Context, address string) (*bucket.Folder, string, error) {
	at := strings.LastIndex(address, "/")
	if strings.HasSuffix(address[:at+1], "://") {
		return nil, "", fmt.Errorf("%s names a bucket and no file in it; write it like s3://BUCKET/photos.npy", address)
	}
	folder, err := bucket.Open(ctx, address[:at])
	return folder, address[at+1:], err
}

// readAt reads the file at a path or an address. An object is read from a temporary copy, so that a server leaves none of each version.
func readAt(ctx context.Context, address string, visit visitor) (*Set, error) {
	if !bucket.Is(address) {
		return read(address, address, visit)
	}
	if _, err := formatOf(address); err != nil {
		return nil, err
	}
	folder, name, err := openObject(ctx, address)
	if err != nil {
		return nil, err
	}
	defer folder.Close()
	if err := os.MkdirAll(bucket.Cache(), 0o777); err != nil {
		return nil, err
	}
	temporary, err := os.MkdirTemp(bucket.Cache(), "index")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(temporary)
	path := filepath.Join(temporary, name)
	if err := folder.Get(ctx, name, path); err != nil {
		return nil, err
	}
	return read(path, address, visit)
}

// Target is a file of vectors that one command writes. An object in a bucket is made as a file on this machine, and then uploaded.
type Target struct {
	Address string // as the user has named it
	Path    string // on this machine
	Exists  bool

	release func()         // nil until the file is claimed
	folder  *bucket.Folder // nil for a file
	name    string         // of the object in folder
	version string         // that the object had at first
}

// OpenTarget keeps other commands of this machine from writing the file at a path or an address, until Close.
func OpenTarget(ctx context.Context, address string) (t *Target, err error) {
	if _, err := formatOf(address); err != nil {
		return nil, err
	}
	t = &Target{Address: address, Path: address}
	if bucket.Is(address) {
		t.folder, t.name, err = openObject(ctx, address)
		if err != nil {
			return nil, err
		}
		t.Path = filepath.Join(t.folder.Copies(), t.name)
	}
	if err := t.claim(ctx); err != nil {
		t.Close()
		return nil, err
	}
	return t, nil
}

func (t *Target) claim(ctx context.Context) error {
	if t.folder != nil {
		if err := os.MkdirAll(filepath.Dir(t.Path), 0o777); err != nil {
			return err
		}
	}
	release, err := disk.Claim(t.Path)
	if err != nil {
		return err
	}
	t.release = release
	if t.folder == nil {
		_, err := os.Lstat(t.Path)
		t.Exists = err == nil
		return nil
	}
	t.version, t.Exists, err = t.look(ctx)
	return err
}

func (t *Target) look(ctx context.Context) (version string, exists bool, err error) {
	object, err := t.folder.Look(ctx, t.name)
	if errors.Is(err, fs.ErrNotExist) {
		return "", false, nil
	}
	return object.Version, err == nil, err
}

// Old reads the table of the file that exists, and leaves that file at Path.
func (t *Target) Old(ctx context.Context) (*Table, error) {
	if t.folder != nil {
		if err := t.folder.Get(ctx, t.name, t.Path); err != nil {
			return nil, err
		}
	}
	return tableOf(read(t.Path, t.Address, skipVectors))
}

// Publish uploads the finished file, unless another machine has written the object since OpenTarget. After a failure, the next command
// finds the vectors in its partial file.
func (t *Target) Publish(ctx context.Context, m Maker, dim int) error {
	if t.folder == nil {
		return nil
	}
	version, _, err := t.look(ctx)
	if err == nil && version != t.version {
		err = fmt.Errorf("another command has written %s meanwhile", t.Address)
	}
	if err == nil {
		err = t.folder.Put(ctx, t.name, t.Path, "")
	}
	if err == nil {
		return nil
	}
	p, lost := Begin(t.Path, m, dim)
	if lost == nil {
		lost = errors.Join(p.AddOld(func(int) {}), p.Close())
	}
	if lost != nil {
		return errors.Join(err, lost)
	}
	return fmt.Errorf("%w; the embeddings are kept on this machine, so repeat the command", err)
}

// Close lets other commands write the file, and removes this machine's copy of an object.
func (t *Target) Close() {
	if t.folder != nil && t.release != nil {
		_ = os.Remove(t.Path) // there may be none
	}
	if t.release != nil {
		t.release()
	}
	if t.folder != nil {
		_ = t.folder.Close() // Publish has reported what was written
	}
}
