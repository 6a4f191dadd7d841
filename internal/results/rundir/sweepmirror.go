package rundir

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/metrixml/metrix/internal/storage/bucket"
)

// This file has what a sweep does with the mirror of its folder. Each run stores its files through a mirror of its own.

// PullScores downloads the result of one run and its per-query scores, if the run has a result.
func (m *Mirror) PullScores(ctx context.Context, out string) error {
	if m == nil {
		return nil
	}
	_, err := m.Look(ctx, bucket.Name(ResultFile(out), m.local))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	for _, name := range []string{EvaluatedQueries, TestedQueries, InitialQueries, resultName} {
		file := filepath.Join(out, name)
		err := m.Get(ctx, bucket.Name(file, m.local), file)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// PushFiles uploads files to the store, and skips any that do not exist.
func (m *Mirror) PushFiles(ctx context.Context, files ...string) error {
	if m == nil {
		return nil
	}
	for _, file := range files {
		if _, err := os.Stat(file); errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err := m.Put(ctx, bucket.Name(file, m.local), file); err != nil {
			return err
		}
	}
	return nil
}

// Discard is like Close, but uploads nothing. The local copies may be older than the files in the store.
func (m *Mirror) Discard(ctx context.Context) error {
	if m == nil {
		return nil
	}
	if err := os.RemoveAll(m.local); err != nil {
		return errors.Join(err, m.Folder.Close())
	}
	return m.Close(ctx)
}
