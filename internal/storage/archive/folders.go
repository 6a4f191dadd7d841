package archive

import (
	"context"
	"io/fs"
	"syscall"

	"github.com/metrixml/metrix/internal/storage/dircache"
)

// BeginScan makes the tree list each folder of the disk only once, and fail when a context has ended, until end is called.
// end returns the error of the context, which voids what was found.
func (t *Tree) BeginScan(ctx context.Context) (end func() error) {
	scan := dircache.Begin(ctx)
	if t.remote == nil { // A bucket is listed already.
		t.scan.Store(scan)
	}
	return func() error {
		t.scan.Store(nil)
		scan.End()
		return scan.Err()
	}
}

// Folders returns the scan of the disk, which is nil unless one has begun.
func (t *Tree) Folders() *dircache.Scan {
	if t == nil {
		return nil
	}
	return t.scan.Load()
}

// Type returns the type bits of Stat. During a scan, the listings answer where they can.
func (t *Tree) Type(name string) (fs.FileMode, error) {
	if kind, known := t.Folders().Type(name); known {
		return kind, nil
	}
	info, err := t.Stat(name)
	if err != nil {
		return 0, err
	}
	return info.Mode().Type(), nil
}

// knownError returns why an operation on the disk need not be tried, or nil.
func (t *Tree) knownError(op, name string) error {
	err := t.Folders().Err()
	if err == nil && t.Folders().Lacks(name) {
		err = syscall.ENOENT
	}
	if err == nil {
		return nil
	}
	return &fs.PathError{Op: op, Path: name, Err: err}
}
