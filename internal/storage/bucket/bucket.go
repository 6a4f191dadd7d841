// Package bucket keeps files in object stores: s3://BUCKET/FOLDER names a folder there as a path does on a disk.
//
// An object is written whole or not at all, and can be neither appended to nor renamed. Programs that extend metrix can
// bring other stores than S3 (Register, docs/guides/extending.md).
package bucket

import (
	"context"
	"fmt"
	"net/url"
	"strings"
)

// Is reports whether a path names a folder in an object store.
func Is(path string) bool { return strings.Contains(path, "://") }

// Folder is a folder in an object store. It is safe for concurrent use.
type Folder struct {
	url    string
	prefix string // prefix begins the names of the folder's objects. It is empty or ends in a slash.
	store  Store
}

// Open opens a folder, which need not exist; its bucket must. Credentials, region and endpoint are found as other
// programs find them: for S3 in the variables AWS_*, in files, or from the cluster. Close must be called.
func Open(ctx context.Context, address string) (*Folder, error) {
	u, err := url.Parse(address)
	if err != nil || !Is(address) || u.Host == "" && u.Path == "" || u.RawQuery != "" {
		return nil, fmt.Errorf("%s is no address of a folder in an object store; write it like s3://BUCKET/FOLDER", address)
	}
	f := &Folder{url: strings.TrimRight(address, "/")}
	if u.Host != "" { // Without a host, the path names the bucket.
		if folder := strings.Trim(u.Path, "/"); folder != "" {
			f.prefix = folder + "/"
		}
		u.Path = ""
	}
	openers := others.All() // There is at most one.
	clients := clientsOf(ctx)
	switch {
	case u.Scheme == "s3", clients.injected != nil:
		f.store, err = clients.open(ctx, u.Host)
	case u.Scheme == "file":
		f.store = OpenDir(u.Path)
	case len(openers) == 0:
		return nil, fmt.Errorf("%s cannot be opened: only s3:// is built in; 'metrix help docs/guides/extending.md' says how a program gets other stores", address)
	default:
		f.store, err = openers[0](ctx, u.String())
	}
	if err != nil {
		return nil, f.explain("open", "", err)
	}
	return f, nil
}

// Address returns the address of an object or a subfolder of the folder.
func (f *Folder) Address(name string) string { return strings.TrimRight(f.url+"/"+name, "/") }

// Close releases the connections.
func (f *Folder) Close() error { return f.store.Close() }
