package vfs

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/bucket/buckettest"
	"github.com/metrixml/metrix/internal/storage/simstore"
	"github.com/metrixml/metrix/internal/testenv"
)

func TestMain(m *testing.M) { os.Exit(testenv.Run(m)) }

// contract has the tests that every Folder passes. Each gets a folder that does not exist yet.
var contract = map[string]func(*testing.T, Folder){
	"missing files":  testMissingFiles,
	"reads":          testReads,
	"failed writes":  testFailedWrites,
	"replaced files": testReplacedWhileOpen,
	"globs, stamps":  testGlobsAndStamps,
	"versions":       testVersions,
	"lists, removes": testListAndRemove,
}

func TestConformance(t *testing.T) {
	services := map[string]simstore.Service{"Amazon": simstore.Amazon(), "Google": simstore.Google(), "Ceph": simstore.Ceph()}
	for name, test := range contract {
		run := func(t *testing.T, ctx context.Context, address string) {
			require.NoError(t, With(ctx, address, func(f Folder) error {
				require.Equal(t, Join(address, "a/b"), f.Address("a/b"))
				require.Equal(t, bucket.Is(address), f.Store() != nil)
				test(t, f)
				return nil
			}))
		}
		t.Run("disk/"+name, func(t *testing.T) { run(t, t.Context(), filepath.Join(t.TempDir(), "new")) })
		t.Run("cached disk/"+name, func(t *testing.T) { test(t, OnCachedDisk(filepath.Join(t.TempDir(), "new"))) })
		t.Run("S3/"+name, func(t *testing.T) { run(t, t.Context(), buckettest.Folder(t)) })
		for serviceName, service := range services {
			t.Run("simulated "+serviceName+"/"+name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					run(t, simstore.New(service, 1).Client("test").Context(t.Context()), "sim://bucket/new")
				})
			})
		}
	}
}

func write(t *testing.T, f Folder, name, content string) {
	t.Helper()
	require.NoError(t, f.Write(t.Context(), name, name, func(file *os.File) error {
		_, err := file.WriteString(content)
		return err
	}))
}

func list(t *testing.T, f Folder, dir string) (names []string) {
	t.Helper()
	entries, err := f.List(t.Context(), dir)
	require.NoError(t, err)
	for _, e := range entries {
		names = append(names, e.Name)
	}
	return names
}

func testMissingFiles(t *testing.T, f Folder) {
	ctx := t.Context()
	require.Empty(t, list(t, f, ""))
	require.Empty(t, list(t, f, "sub"))
	require.NoError(t, f.Remove(ctx, "a"))

	_, statErr := f.Stat(ctx, "a")
	_, openErr := f.Open(ctx, "a")
	_, _, readErr := f.ReadFile(ctx, "a", 1)
	unchangedErr := f.ReadUnchanged(ctx, "a", bucket.Object{Size: 1}, func(*os.File) error { return nil })
	localErr := f.Local(ctx, "a", InTMPDIR, func(path string) error {
		_, err := os.ReadFile(path)
		return err
	})
	for _, err := range []error{statErr, openErr, readErr, unchangedErr, localErr} {
		require.ErrorIs(t, err, fs.ErrNotExist)
		require.ErrorContains(t, err, f.Address("a"))
	}
}

func testReads(t *testing.T, f Folder) {
	ctx := t.Context()
	for name, content := range map[string]string{"sub/digits": "0123456789", "empty": ""} {
		write(t, f, name, content)
		requireContent := func(r io.Reader) {
			got, err := io.ReadAll(r)
			require.NoError(t, err)
			require.Equal(t, content, string(got))
		}

		got, _, err := f.ReadFile(ctx, name, int64(len(content)))
		require.NoError(t, err)
		require.Equal(t, content, string(got))

		file, err := f.Open(ctx, name)
		require.NoError(t, err)
		requireContent(file)
		preloaded, err := file.Preload(100)
		require.NoError(t, err)
		requireContent(io.NewSectionReader(preloaded, 0, file.Size()))
		require.NoError(t, file.Close())

		found, err := f.Stat(ctx, name)
		require.NoError(t, err)
		require.EqualValues(t, len(content), found.Size)
		require.ErrorIs(t, f.ReadUnchanged(ctx, name, found, func(file *os.File) error {
			requireContent(file)
			return errOfCaller
		}), errOfCaller)

		local := ""
		require.ErrorIs(t, f.Local(ctx, name, InCache, func(path string) error {
			local = path
			got, err := os.ReadFile(path)
			require.NoError(t, err)
			require.Equal(t, content, string(got))
			return errOfCaller
		}), errOfCaller)
		if local != f.Address(name) {
			require.NoFileExists(t, local, "no copy stays")
		}
	}

	file, err := f.Open(ctx, "sub/digits")
	require.NoError(t, err)
	defer file.Close()
	tail := make([]byte, 4)
	n, err := file.ReadAt(tail, 7)
	require.ErrorIs(t, err, io.EOF)
	require.Equal(t, "789", string(tail[:n]))

	_, _, err = f.ReadFile(ctx, "sub/digits", 9)
	require.EqualError(t, err, f.Address("sub/digits")+" has 10 bytes, more than expected")
}

var errOfCaller = errors.New("the caller has failed")

func testFailedWrites(t *testing.T, f Folder) {
	write(t, f, "old", "whole")
	for _, name := range []string{"old", "new"} {
		require.ErrorIs(t, f.Write(t.Context(), name, name, func(file *os.File) error {
			_, err := file.WriteString("half")
			return errors.Join(err, errOfCaller)
		}), errOfCaller)
	}
	require.Equal(t, []string{"old"}, list(t, f, ""))
	content, _, err := f.ReadFile(t.Context(), "old", 100)
	require.NoError(t, err)
	require.Equal(t, "whole", string(content))
}

func testVersions(t *testing.T, f Folder) {
	ctx := t.Context()
	write(t, f, "a", "one")
	found, err := f.Stat(ctx, "a")
	require.NoError(t, err)
	_, first, err := f.ReadFile(ctx, "a", 100)
	require.NoError(t, err)
	_, again, err := f.ReadFile(ctx, "a", 100)
	require.NoError(t, err)
	require.Equal(t, first, again)

	require.NoError(t, f.WriteFile(ctx, "a", []byte("two")))
	content, second, err := f.ReadFile(ctx, "a", 100)
	require.NoError(t, err)
	require.Equal(t, "two", string(content))
	require.NotEqual(t, first, second)

	require.NoError(t, f.WriteFile(ctx, "a", []byte("three")))
	err = f.ReadUnchanged(ctx, "a", found, func(*os.File) error { return nil })
	require.EqualError(t, err, f.Address("a")+" has changed while it was read")
}

func testListAndRemove(t *testing.T, f Folder) {
	for _, name := range []string{"sub/b", "sub/a", "subway", "sub/deep/c"} {
		write(t, f, name, name)
	}
	entries, err := f.List(t.Context(), "sub")
	require.NoError(t, err)
	require.Len(t, entries, 3)
	for i, name := range []string{"a", "b"} {
		require.Equal(t, name, entries[i].Name)
		require.True(t, entries[i].Regular)
	}
	deep := entries[2]
	require.Equal(t, "deep", strings.TrimSuffix(deep.Name, "/c"))
	require.Equal(t, deep.Name == "deep/c", deep.Regular)

	require.NoError(t, f.Remove(t.Context(), "sub/a", "sub/gone", "sub/b"))
	require.Equal(t, []string{deep.Name}, list(t, f, "sub"))
}

func testReplacedWhileOpen(t *testing.T, f Folder) {
	write(t, f, "a", "old")
	file, err := f.Open(t.Context(), "a")
	require.NoError(t, err)
	defer file.Close()
	write(t, f, "a", "new")
	content, err := io.ReadAll(file)
	if f.Store() != nil {
		require.ErrorIs(t, err, bucket.ErrChanged)
		return
	}
	require.NoError(t, err)
	require.Equal(t, "old", string(content))
}

func testGlobsAndStamps(t *testing.T, f Folder) {
	ctx := t.Context()
	for _, name := range []string{"a.json", "best/1/a.json", "best/1/b", "best/2/a.json"} {
		write(t, f, name, "old")
	}
	require.NoError(t, f.Reach(ctx))
	glob, err := f.Globber(ctx)
	require.NoError(t, err)
	require.Equal(t, []string{"a.json"}, glob("*.json"))
	require.Equal(t, []string{"best/1/a.json", "best/2/a.json"}, glob("best/*/*.json"))
	require.Empty(t, glob("missing"))

	old, err := f.Stamp(ctx, "a.json")
	require.NoError(t, err)
	write(t, f, "a.json", "new")
	now, err := f.Stamp(ctx, "a.json")
	require.NoError(t, err)
	require.NotEqual(t, old, now)
	_, err = f.Stamp(ctx, "best")
	require.ErrorIs(t, err, fs.ErrNotExist)
}

func TestLargeFiles(t *testing.T) {
	ctx := t.Context()
	for _, address := range []string{t.TempDir(), buckettest.Folder(t)} {
		require.NoError(t, With(ctx, address, func(f Folder) error {
			return errors.Join(f.WriteFile(ctx, "a", []byte("0123")), f.WriteFile(ctx, "b", []byte("4567")))
		}))
		single, size, err := OpenLarge(ctx, address, "b")
		require.NoError(t, err)
		require.EqualValues(t, 4, size)
		joined, err := OpenJoined(ctx, address, Parts{Files: []string{"a", "b"}, Sizes: []int64{2, 4}, NameOnDisk: "b", NameInBucket: "b"})
		require.NoError(t, err)
		for want, file := range map[string]LargeFile{"567": single, "145": joined} {
			got := make([]byte, 3)
			_, err := file.ReadAt(got, 1)
			require.NoError(t, err)
			require.Equal(t, want, string(got))
			require.Equal(t, Join(address, "b"), file.Name())
			require.NoError(t, file.Close())
		}
	}
}
