package parts

import (
	"context"
	"os"

	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/vfs"
)

// Folder holds the files of a result, on a disk or in a bucket. It is safe for concurrent use.
type Folder struct {
	address  string
	files    vfs.Folder
	protocol protocol

	guard func(context.Context) error // guard, if not nil, is called after Write has filled a file, and can refuse the file.
}

// protocol has the steps in which tasks rely on links and renames on a disk, and on conditional writes in a bucket.
type protocol interface {
	// writeMark writes a small file, which need not outlast a power cut.
	writeMark(ctx context.Context, name, content string) error
	// look returns the size of a small file, and the version that vfs.Folder.ReadFile would return.
	look(ctx context.Context, name string) (bucket.Object, error)
	// create writes a file that is never replaced: it fails if the file exists. It may fill a file named draft first.
	create(ctx context.Context, name, draft string, fill func(*os.File) error) error
	// commit replaces the manifest, provided that the base is still current.
	commit(ctx context.Context, c commit) error
	// refusesLateCommits reports whether a commit fails if another one has overtaken it after its check of the base.
	refusesLateCommits(ctx context.Context) bool
	// removeIfEmpty deletes the folder itself if it has no files.
	removeIfEmpty()
}

// Open opens a folder, which need not exist. Close must be called.
func Open(ctx context.Context, address string) (*Folder, error) {
	files, err := vfs.Open(ctx, address)
	if err != nil {
		return nil, err
	}
	f := &Folder{address: address, files: files, protocol: diskProtocol{files, address}}
	if store := files.Store(); store != nil {
		f.protocol = bucketProtocol{store, address}
	}
	return f, nil
}

// Close releases the connections.
func (f *Folder) Close() error { return f.files.Close() }

// Address is the path or the address of a file of the folder.
func (f *Folder) Address(name string) string { return f.files.Address(name) }

// Names lists the files of the folder, whether or not a manifest names them.
func (f *Folder) Names(ctx context.Context) ([]string, error) {
	entries, err := f.files.List(ctx, "")
	names := make([]string, len(entries))
	for i, e := range entries {
		names[i] = e.Name
	}
	return names, err
}

// Write makes a file of what fill writes, whole or not at all, and so that it outlasts a power cut. fill may seek, and must not close the file.
func (f *Folder) Write(ctx context.Context, name string, fill func(*os.File) error) error {
	// On a disk, the new file gets the permissions of the manifest, if there is one.
	return f.files.Write(ctx, name, ManifestName, func(file *os.File) error {
		if err := fill(file); err != nil || f.guard == nil {
			return err
		}
		return f.guard(ctx)
	})
}

// Remove deletes files. A file that is already gone is not an error.
func (f *Folder) Remove(ctx context.Context, names ...string) error {
	return f.files.Remove(ctx, names...)
}

// Read opens a file, which can be read until ctx ends.
func (f *Folder) Read(ctx context.Context, name string) (*vfs.File, error) {
	return f.files.Open(ctx, name)
}

// ReadAll returns the content of a file, which must have at most limit bytes.
func (f *Folder) ReadAll(ctx context.Context, name string, limit int64) ([]byte, error) {
	return f.files.ReadAll(ctx, name, limit)
}

// exists reports whether a file is known to exist. It opens the file, since NFS may answer a stat from its cache.
func exists(ctx context.Context, files vfs.Folder, name string) bool {
	file, err := files.Open(ctx, name)
	return err == nil && file.Close() == nil
}
