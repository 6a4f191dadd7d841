package dircache

import (
	"context"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/fstest"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/message/progress"
)

const classes = 10 * InFlight

// slowScan sees a folder /set of class folders, each of which takes a second to open.
func slowScan(ctx context.Context, opened *atomic.Int64) *Scan {
	files := fstest.MapFS{}
	for class := range classes {
		files[fmt.Sprintf("set/%03d/a.jpg", class)] = new(fstest.MapFile)
	}
	s := Begin(ctx)
	s.open = func(dir string) (fs.ReadDirFile, error) {
		opened.Add(1)
		time.Sleep(time.Second)
		f, err := files.Open(dir[1:])
		return f.(fs.ReadDirFile), err
	}
	return s
}

func walk(s *Scan) error {
	defer s.End()
	entries, err := s.ReadDir("/set")
	for i := 0; i < len(entries) && err == nil; i++ {
		_, err = s.ReadDir("/set/" + entries[i].Name())
	}
	return err
}

func TestFoldersAreListedOnceAndTogetherWithProgress(t *testing.T) {
	var shown []progress.Status
	defer slog.SetDefault(slog.Default())
	slog.SetDefault(slog.New(progress.Display{Handler: slog.DiscardHandler, Show: func(s progress.Status) { shown = append(shown, s) }}))
	synctest.Test(t, func(t *testing.T) {
		var opened atomic.Int64
		ctx := With(t.Context(), new(Cache))
		began := time.Now()
		require.NoError(t, walk(slowScan(ctx, &opened)))
		require.NoError(t, walk(slowScan(ctx, &opened)))
		require.EqualValues(t, 1+classes, opened.Load())
		require.Equal(t, 15*time.Second, time.Since(began))
		require.Len(t, shown, 15+1)
		require.True(t, shown[15].Finished())
	})
}

func TestListingEndsWithItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var opened atomic.Int64
		shared := With(t.Context(), new(Cache))
		ctx, cancel := context.WithTimeout(shared, 5500*time.Millisecond)
		defer cancel()
		require.ErrorIs(t, walk(slowScan(ctx, &opened)), context.DeadlineExceeded)
		require.EqualValues(t, 5+InFlight, opened.Load())
		require.NoError(t, walk(slowScan(shared, &opened)), "the cache keeps no error")
	})
}

func TestListingsAnswerAsTheDiskDoes(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, os.CopyFS(dir, fstest.MapFS{"Img/a": {}, "b": {}, "Z": {}, "_": {}}))
	require.NoError(t, os.Symlink("Img", filepath.Join(dir, "link")))
	require.NoError(t, os.Symlink("gone", filepath.Join(dir, "dangling")))
	t.Chdir(dir)
	s := Begin(t.Context())
	want, _ := os.ReadDir(dir)
	got, err := s.ReadDir(dir)
	require.NoError(t, err)
	require.Len(t, got, len(want))
	for i, e := range want {
		require.Equal(t, fs.FormatDirEntry(e), fs.FormatDirEntry(got[i]))
		info, err := os.Stat(e.Name())
		kind, known := s.Type(e.Name())
		require.Equal(t, err == nil, known)
		require.True(t, !known || kind == info.Mode().Type())
	}
	require.Equal(t, s.ID("Img"), s.ID("link"))
	for name, lacks := range map[string]bool{"c": true, "c/d/e": true, "b": false, "Img/c": false, "img": false, "é": false, ".snapshot": false, "../c": false} {
		require.Equal(t, lacks, s.Lacks(name), name)
	}
}
