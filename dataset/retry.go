package dataset

import (
	"context"
	"errors"
	"io/fs"
	"time"

	"github.com/metrixml/metrix/internal/clock"
)

// readingPauses are the times before an image is read again that a disk or a network did not give.
var readingPauses = [...]time.Duration{100 * time.Millisecond, 500 * time.Millisecond, 2 * time.Second}

// Unusable reports whether err says that the file of an image is broken or missing, so that one can go on without it.
func Unusable(err error) bool {
	var file *FileError
	return errors.As(err, &file) && (file.Broken || errors.Is(err, fs.ErrNotExist))
}

// Persistently calls load, which reads an image, and calls it again while it is not the file that is at
// fault but what the file comes from.
func Persistently(ctx context.Context, load func() error) error {
	for _, pause := range readingPauses {
		err := load()
		if !errors.As(err, new(*FileError)) || Unusable(err) {
			return err
		}
		if err := clock.Sleep(ctx, pause); err != nil {
			return err
		}
	}
	return load()
}
