package scratch

import (
	"log"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/storage/flock"
	"github.com/metrixml/metrix/internal/testenv"
)

// machine gives a test an empty cache and a shared TMPDIR, which it returns.
func machine(t *testing.T) string {
	temporary := testenv.SharedFolder(t)
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	t.Setenv("TMPDIR", temporary)
	return temporary
}

func put(t *testing.T, path ...string) string {
	file := filepath.Join(path...)
	require.NoError(t, os.MkdirAll(filepath.Dir(file), 0o777))
	require.NoError(t, os.WriteFile(file, []byte("content"), 0o666))
	return file
}

func TestTheFallbackIsPrivateWhateverHasItsName(t *testing.T) {
	for name, occupy := range map[string]func(t *testing.T, path string){
		"nothing": func(*testing.T, string) {},
		"a file":  func(t *testing.T, path string) { put(t, path) },
		"a link":  func(t *testing.T, path string) { require.NoError(t, os.Symlink(t.TempDir(), path)) },
		"a readable folder": func(t *testing.T, path string) {
			require.NoError(t, os.Mkdir(path, 0o755))
		},
		"a writable folder": func(t *testing.T, path string) {
			require.NoError(t, os.Mkdir(path, 0o777))
			require.NoError(t, os.Chmod(path, 0o777))
		},
		"another user's folder": func(t *testing.T, path string) {
			require.NoError(t, os.Mkdir(path, 0o700))
			testenv.Give(t, path)
		},
	} {
		t.Run(name, func(t *testing.T) {
			temporary := machine(t)
			t.Setenv("XDG_CACHE_HOME", "")
			t.Setenv("HOME", "")
			occupy(t, usualPrivatePath())
			cache := Cache()
			require.DirExists(t, cache)
			require.Equal(t, cache, Cache())
			private := filepath.Dir(Fallback())
			require.Equal(t, temporary, filepath.Dir(private))
			require.Equal(t, name == "nothing" || name == "a readable folder", private == usualPrivatePath())
			info, err := os.Lstat(private)
			require.NoError(t, err)
			require.Equal(t, os.ModeDir|0o700, info.Mode())
			require.EqualValues(t, os.Geteuid(), info.Sys().(*syscall.Stat_t).Uid)
		})
	}
}

func TestFoldersComeAndGoAtOnceAndLeaveNothing(t *testing.T) {
	temporary := machine(t)
	var all sync.WaitGroup
	for range 4 {
		all.Go(func() {
			for range 25 {
				f, err := NewFolder("")
				if assert.NoError(t, err) {
					assert.NoError(t, os.WriteFile(filepath.Join(f.Path, "file"), nil, 0o666))
					assert.NoError(t, f.Remove())
				}
			}
		})
	}
	all.Wait()
	left, err := os.ReadDir(temporary)
	require.NoError(t, err)
	require.Empty(t, left)
}

func TestOnlyTheMarkedFoldersOfDeadProcessesOfThisHostAreRemoved(t *testing.T) {
	temporary := machine(t)
	folder := func(parent string) *Folder {
		f, err := NewFolder(parent)
		require.NoError(t, err)
		put(t, f.Path, "checkpoint")
		return f
	}
	live, dead, inCache, kept, elsewhere, parent := folder(""), folder(""), folder(Cache()), folder(""), folder(""), folder("")
	worker := folder(parent.Path)
	unmarked := put(t, temporary, "metrix-123", "out")
	kept.Keep()
	require.NoError(t, os.WriteFile(elsewhere.mark.Name(), []byte("other-"+hostName()+"\n"+bootID()+"\n"), 0o600))
	for _, f := range []*Folder{dead, inCache, elsewhere, parent} {
		require.NoError(t, f.mark.Close()) // as the end of a process does
	}

	Tidy()
	require.NoDirExists(t, dead.Path)
	require.NoDirExists(t, inCache.Path)
	require.FileExists(t, unmarked)
	for _, f := range []*Folder{live, kept, elsewhere, parent, worker} {
		require.FileExists(t, filepath.Join(f.Path, "checkpoint"))
	}
	require.NoError(t, worker.mark.Close())
	Tidy()
	require.NoDirExists(t, parent.Path)
	require.NoError(t, live.Remove())
}

const hexName = "0123456789abcdef0123456789abcdef"

func TestTheCacheDeletesNoFileOfTheUserAndSaysWhatItFrees(t *testing.T) {
	machine(t)
	cache := Cache()
	var logged strings.Builder
	log.SetOutput(&logged)
	t.Cleanup(func() { log.SetOutput(os.Stderr) })
	linked := put(t, cache, Objects, "s3:%2F%2Flinked", PackFile)
	own := []string{
		put(t, cache, Features, "notes.txt"), put(t, cache, Features, hexName+"1"), put(t, cache, Features, "mine", hexName),
		put(t, cache, Features, hexName, "index.npy"), put(t, cache, Programs, "main.hlo"), put(t, cache, Programs, "mine", hexName+hexName),
		put(t, cache, Objects, "mine", PackFile), put(t, cache, Objects, PackFile), filepath.Join(cache, "kept.pack"),
		put(t, cache, Objects, "s3:%2F%2Fdata", ShardsPrefix+"mine", "0.tar"),
	}
	require.NoError(t, os.Link(linked, filepath.Join(cache, "kept.pack")))
	put(t, cache, Objects, "s3:%2F%2Fdata", readerName())
	Free(cache)
	require.Empty(t, logged.String())

	cached := put(t, cache, Features, hexName, hexName)
	Free(cache)
	require.NoFileExists(t, cached)
	require.Regexp(t, ` INFO the cache has freed \d+ B of features in ".*/metrix/features", since a disk or quota is full\n$`, logged.String())
	for _, file := range own {
		info, err := os.Stat(file)
		require.NoError(t, err)
		require.Positive(t, info.Size(), file)
	}
}

func TestAFullQuotaFreesOnlyWhatCanBeMadeAgain(t *testing.T) {
	machine(t)
	cache := Cache()
	shards := func(bucket string) (copies, shard string) {
		copies = filepath.Join(cache, Objects, "s3:%2F%2F"+bucket)
		shard = put(t, copies, "versions", "1", "0.tar")
		require.NoError(t, os.Mkdir(filepath.Join(copies, ShardsPrefix+hexName[:16]), 0o777))
		require.NoError(t, os.Symlink(shard, filepath.Join(copies, ShardsPrefix+hexName[:16], "0.tar")))
		return copies, shard
	}
	read, readShard := shards("read")
	HoldShards(read)
	unread, unreadShard := shards("unread")
	put(t, unread, readerName())
	shared, sharedShard := shards("shared")
	put(t, shared, readerName())
	put(t, shared, readerPrefix+"other-host")
	_, unmarkedShard := shards("unmarked")
	pack := put(t, cache, Objects, "s3:%2F%2Fpack", PackFile)
	gone := []string{unreadShard, put(t, cache, Features, hexName, hexName), put(t, cache, Programs, hexName+hexName),
		put(t, cache, Features, hexName, ".new-1234.tmp"), put(t, cache, Programs, ".new-ABCDEFGHIJKLMNO2.tmp")}
	stay := []string{
		readShard, sharedShard, unmarkedShard, put(t, unread, "versions", "2", "model.safetensors"),
		put(t, cache, "job-1.json"), put(t, cache, "synth-1", "0.jpg"), put(t, cache, "..", "huggingface", "hub", "model"),
	}
	out := filepath.Join(t.TempDir(), "missing", "result")

	require.ErrorIs(t, WithRoom(out, func() error { return syscall.EIO }), syscall.EIO)
	require.ErrorIs(t, WithRoom("/proc/self", func() error { return syscall.ENOSPC }), syscall.ENOSPC)
	require.FileExists(t, gone[0], "neither another error nor another disk frees anything")
	require.NoError(t, WithRoom(out, func() error {
		if info, err := os.Stat(pack); err != nil || info.Size() > 0 {
			return &os.PathError{Op: "write", Path: out, Err: syscall.EDQUOT}
		}
		return nil
	}))
	for _, file := range gone {
		require.NoFileExists(t, file)
	}
	for _, file := range stay {
		require.FileExists(t, file)
	}
	lock, err := os.Open(filepath.Join(unread, readerName()))
	require.NoError(t, err)
	defer lock.Close()
	locked, _ := flock.TryShared(lock)
	require.True(t, locked, "the next reader need not wait")
}

func TestTheCacheLeavesAReserve(t *testing.T) {
	require.EqualValues(t, 6<<20, space{free: 10 << 20, total: 16 << 20}.spare())
	require.EqualValues(t, 1<<30, space{free: 3 << 30, total: 1 << 40}.spare())

	dir := t.TempDir()
	s, known := spaceOf(dir)
	require.True(t, known)
	require.ErrorContains(t, CheckRoom(filepath.Join(dir, "missing"), s.total), "XDG_CACHE_HOME")
	budget := Budget{Dir: dir}
	require.True(t, budget.Take(1))
	require.False(t, budget.Take(s.total))
	require.False(t, budget.Take(1), "a refusal is final")
}

func TestAWriterMakesRoom(t *testing.T) {
	machine(t)
	full, err := os.OpenFile("/dev/full", os.O_WRONLY, 0)
	if err != nil {
		t.Skipf("needs a device that is always full: %v", err)
	}
	defer full.Close()
	link := filepath.Join(t.TempDir(), "full")
	require.NoError(t, os.Symlink(full.Name(), link))
	f, err := os.OpenFile(link, os.O_WRONLY, 0)
	require.NoError(t, err)
	defer f.Close()
	features := put(t, Cache(), Features, hexName, hexName)
	_, err = Writer{f}.Write([]byte("result"))
	require.True(t, Full(err))
	require.NoFileExists(t, features)
}
