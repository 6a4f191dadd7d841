package parts

import (
	"context"
	"syscall"
)

// Names lists the files of a folder, for a caller whose files have no manifest.
func (f *Folder) Names(ctx context.Context) ([]string, error) { return f.list(ctx) }

// Discard deletes such files, and on a disk the folder if nothing else is in it.
func (f *Folder) Discard(ctx context.Context, names []string) error {
	err := f.Remove(ctx, names...)
	if f.store == nil && len(names) > 0 {
		_ = syscall.Rmdir(f.address) // it fails if other files are left
	}
	return err
}
