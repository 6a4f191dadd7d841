package dataset

import (
	"context"
	"errors"
	"io/fs"
	"time"

	"github.com/metrixml/metrix/internal/clock"
)

// retryDelays are the waits before each retry of an image that the disk or the network failed to deliver.
var retryDelays = [...]time.Duration{100 * time.Millisecond, 500 * time.Millisecond, 2 * time.Second}

// Unusable reports whether err says that the file of an image is broken or missing, so that one can go on without it.
func Unusable(err error) bool {
	var file *FileError
	return errors.As(err, &file) && (file.Broken || errors.Is(err, fs.ErrNotExist))
}

// Persistently calls load, which reads an image, and retries up to three times if the disk or the network fails. It does not retry
// if the file itself is broken or missing.
func Persistently(ctx context.Context, load func() error) error {
	for _, pause := range retryDelays {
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
