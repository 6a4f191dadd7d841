package scratch

import (
	"os"
	"path/filepath"
)

// Writer writes to a file, and empties the cache and retries if the disk is full. It is for content that cannot be produced a
// second time, as WithRoom would need.
type Writer struct{ File *os.File }

// Write implements io.Writer.
func (w Writer) Write(b []byte) (written int, err error) {
	err = WithRoom(filepath.Dir(w.File.Name()), func() error {
		n, err := w.File.Write(b[written:])
		written += n
		return err
	})
	return written, err
}

// WriteAt implements io.WriterAt.
func (w Writer) WriteAt(b []byte, offset int64) (written int, err error) {
	err = WithRoom(filepath.Dir(w.File.Name()), func() (err error) {
		written, err = w.File.WriteAt(b, offset)
		return err
	})
	return written, err
}
