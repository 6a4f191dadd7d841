package archive

import (
	"context"
	"io/fs"
	"syscall"

	"github.com/metrixml/metrix/internal/storage/dircache"
)

// BeginScan starts a scan, which lasts until end is called. During the scan, the tree lists each folder on disk only once, and
// its operations fail once ctx is done. end returns the error of ctx, which invalidates what the scan has found.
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

// Folders returns the current scan with its cached folder listings. It is nil outside a scan; see BeginScan.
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

// knownError returns the error that an operation on a path is already known to have: the scan was cancelled, or its listings
// lack the path. Otherwise it returns nil.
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
