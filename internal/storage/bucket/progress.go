package bucket

import (
	"context"
	"io"
)

type progressKey struct{}

// WithUploadProgress returns a context with which Put calls moved whenever the store takes bytes. The calls may come from several
// goroutines.
func WithUploadProgress(ctx context.Context, moved func()) context.Context {
	return context.WithValue(ctx, progressKey{}, moved)
}

// withProgress makes the content of an upload report to the function of WithUploadProgress, if there is one.
func withProgress(ctx context.Context, content io.ReaderAt) io.ReaderAt {
	moved, ok := ctx.Value(progressKey{}).(func())
	if !ok {
		return content
	}
	return observedContent{content, moved}
}

type observedContent struct {
	content io.ReaderAt
	moved   func()
}

func (o observedContent) ReadAt(dst []byte, offset int64) (int, error) {
	o.moved()
	return o.content.ReadAt(dst, offset)
}
