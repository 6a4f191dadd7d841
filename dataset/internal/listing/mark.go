package listing

import "github.com/metrixml/metrix/internal/storage/archive"

// Mark is the metadata of a file, or of the archive that holds it. It shows changes without reading the file. A missing file has the
// zero mark.
type Mark struct{ Size, Modified, Changed, Inode int64 }

// MarkAt returns the present mark of a file.
func MarkAt(path string) Mark {
	_, _, info, err := archive.Holder(path)
	if err != nil {
		return Mark{}
	}
	return MarkOf(info)
}

// Unwritten reports whether a later mark of a file has the same size and modification time, as after a link, a chmod or a new mount.
// If the file was missing at first, any later mark counts as unwritten.
func (m Mark) Unwritten(later Mark) bool {
	return m == Mark{} || later.Size == m.Size && later.Modified == m.Modified
}
