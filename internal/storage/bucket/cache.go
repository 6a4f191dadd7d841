package bucket

import (
	"net/url"
	"path/filepath"

	"github.com/metrixml/metrix/internal/storage/scratch"
)

// Cache returns the local cache folder, for data that can be computed or downloaded again.
func Cache() string { return scratch.Cache() }

// Copies returns the local folder that holds the cached copies of this folder's objects.
func (f *Folder) Copies() string {
	return filepath.Join(Cache(), scratch.Objects, url.PathEscape(f.url))
}

// Name returns the object name of a local file: its slash-separated path below dir, the local copy of a folder.
func Name(file, dir string) string {
	name, err := filepath.Rel(dir, file)
	if err != nil || name == "." {
		return ""
	}
	return filepath.ToSlash(name)
}

// Of returns the address of the object of which a local file below dir is a copy. For a nil Folder, it returns the file's path.
func (f *Folder) Of(file, dir string) string {
	if f == nil {
		return file
	}
	return f.Address(Name(file, dir))
}
