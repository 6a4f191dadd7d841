package parts

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/clock"
	"github.com/metrixml/metrix/internal/storage/bucket/buckettest"
	"github.com/metrixml/metrix/internal/storage/vfs"
)

var errKilled = errors.New("killed")

func jobAt(address, id string, parts int) Job {
	return Job{Address: address, ID: id, Parts: parts, Ext: ".txt", Write: func(_ context.Context, part int, f *os.File) error {
		_, err := fmt.Fprint(f, id, part)
		return err
	}}
}

// killedAt returns the job that fails in the middle of a part.
func killedAt(j Job, last int) Job {
	write := j.Write
	j.Write = func(ctx context.Context, part int, f *os.File) error {
		if err := write(ctx, part, f); err != nil || part != last {
			return err
		}
		return errKilled
	}
	return j
}

func contents(t *testing.T, address string) (all []string, err error) {
	t.Helper()
	f, err := Open(t.Context(), address)
	require.NoError(t, err)
	defer f.Close()
	m, err := f.Manifest(t.Context())
	if err != nil {
		return nil, err
	}
	for _, name := range m.Parts {
		text, err := f.ReadAll(t.Context(), name, 100)
		require.NoError(t, err)
		all = append(all, string(text))
	}
	return all, nil
}

func requireComplete(t *testing.T, j Job) {
	t.Helper()
	got, err := contents(t, j.Address)
	require.NoError(t, err)
	require.Len(t, got, j.Parts)
	for part, text := range got {
		require.Equal(t, fmt.Sprint(j.ID, part), text)
	}
	f, err := Open(t.Context(), j.Address)
	require.NoError(t, err)
	defer f.Close()
	names, err := f.Names(t.Context())
	require.NoError(t, err)
	require.Len(t, names, j.Parts+1+len(j.Beside), "nothing else is left")
}

func tempFolder(t *testing.T) *Folder {
	f, err := Open(t.Context(), t.TempDir())
	require.NoError(t, err)
	return f
}

func onDiskAndInBucket(t *testing.T, test func(t *testing.T, address string)) {
	t.Run("disk", func(t *testing.T) { test(t, filepath.Join(t.TempDir(), "out")) })
	t.Run("bucket", func(t *testing.T) { test(t, buckettest.Folder(t)) })
}

func TestTasksTakeTheirPartsByRank(t *testing.T) {
	for _, count := range []int{3, Unknown} {
		synctest.Test(t, func(t *testing.T) {
			address := t.TempDir()
			written := make([][]int, 3)
			var tasks sync.WaitGroup
			for rank := range written {
				j := jobAt(address, "a", 8)
				write := j.Write
				j.Write = func(ctx context.Context, part int, f *os.File) error {
					written[rank] = append(written[rank], part)
					return errors.Join(clock.Sleep(ctx, 100*time.Millisecond), write(ctx, part, f))
				}
				tasks.Go(func() {
					assert.NoError(t, clock.Sleep(t.Context(), time.Duration(rank)*time.Second)) // the first has done its share by then
					outcome, err := j.Do(t.Context(), Task{rank, count})
					assert.NoError(t, err)
					assert.False(t, outcome.Manifest.Unshared)
				})
			}
			tasks.Wait()
			require.Equal(t, [][]int{{0, 3, 6}, {1, 4, 7}, {2, 5}}, written)
			requireComplete(t, jobAt(address, "a", 8))
		})
	}
}

func TestATaskWithItsOwnFolderWritesEverything(t *testing.T) {
	for _, task := range []Task{{}, {2, 4}, {9, 4}, {7, Unknown}} {
		synctest.Test(t, func(t *testing.T) {
			j := jobAt(t.TempDir(), "a", 6)
			outcome, err := j.Do(t.Context(), task)
			require.NoError(t, err)
			require.Equal(t, 6, outcome.Written)
			require.True(t, outcome.Manifest.Unshared)
			requireComplete(t, j)
		})
	}
}

func TestAKillCostsOnePart(t *testing.T) {
	for _, heir := range []Task{{}, {0, 2}, {1, 2}, {0, Unknown}} {
		onDiskAndInBucket(t, func(t *testing.T, address string) {
			j := jobAt(address, "a", 6)
			j.Patience = time.Nanosecond
			_, err := contents(t, address)
			require.ErrorIs(t, err, fs.ErrNotExist)
			_, err = killedAt(j, 5).Do(t.Context(), Task{1, 2})
			require.ErrorIs(t, err, errKilled)
			_, err = contents(t, address)
			require.ErrorIs(t, err, ErrUnfinished)
			require.ErrorContains(t, err, "4 of its 6 parts are missing (0, 2, 4-5)")

			outcome, err := j.Do(t.Context(), heir)
			require.NoError(t, err)
			require.Equal(t, 4, outcome.Written)
			require.Equal(t, heir.Rank == 1, outcome.Manifest.Unshared)
			requireComplete(t, j)

			outcome, err = j.Do(t.Context(), heir)
			require.NoError(t, err)
			require.Zero(t, outcome.Written)
		})
	}
}

func TestPartsOfAnotherJobAreNeverMixedIn(t *testing.T) {
	onDiskAndInBucket(t, func(t *testing.T, address string) {
		_, err := killedAt(jobAt(address, "a", 3), 2).Do(t.Context(), Task{})
		require.ErrorIs(t, err, errKilled)
		b := jobAt(address, "b", 3)
		_, err = b.Do(t.Context(), Task{})
		require.ErrorIs(t, err, ErrOther)
		b.Supersede = true
		first, err := b.Do(t.Context(), Task{})
		require.NoError(t, err)
		requireComplete(t, b)

		c := jobAt(address, "c", 2)
		_, err = c.Do(t.Context(), Task{})
		require.ErrorIs(t, err, ErrOvertaken)
		c.Replaces = first.Manifest
		_, err = killedAt(c, 1).Do(t.Context(), Task{})
		require.ErrorIs(t, err, errKilled)
		old, err := contents(t, address)
		require.NoError(t, err)
		require.Equal(t, []string{"b0", "b1", "b2"}, old)
		_, err = c.Do(t.Context(), Task{})
		require.NoError(t, err)
		requireComplete(t, c)
	})
}

func TestFinishPrecedesTheManifestAndIsRepeated(t *testing.T) {
	j := jobAt(t.TempDir(), "a", 2)
	j.Beside = []string{"list"}
	failure := errKilled
	j.Finish = func(ctx context.Context, f *Folder, _ *Manifest) error {
		return errors.Join(f.Write(ctx, "list", func(*os.File) error { return nil }), failure)
	}
	_, err := j.Do(t.Context(), Task{})
	require.ErrorIs(t, err, errKilled)
	_, err = contents(t, j.Address)
	require.ErrorContains(t, err, "lacks its manifest")
	require.NoError(t, os.WriteFile(filepath.Join(j.Address, ".new-killed.tmp"), nil, 0o666))
	failure = nil
	outcome, err := j.Do(t.Context(), Task{})
	require.NoError(t, err)
	requireComplete(t, j)

	require.NoError(t, os.Remove(filepath.Join(j.Address, outcome.Manifest.Parts[1])))
	_, err = contents(t, j.Address)
	require.ErrorContains(t, err, "missing (1)")
	_, err = j.Do(t.Context(), Task{})
	require.NoError(t, err)
	requireComplete(t, j)
}

func TestASlowTaskMayBeOvertaken(t *testing.T) {
	j := jobAt(t.TempDir(), "a", 2)
	j.Patience = time.Nanosecond
	slow := j
	slow.Write = func(ctx context.Context, _ int, _ *os.File) error {
		_, err := j.Do(ctx, Task{1, 2})
		return err
	}
	_, err := slow.Do(t.Context(), Task{0, 2})
	require.NoError(t, err)
	requireComplete(t, j)
}

func TestTasksThatSeeOtherDataAreRefused(t *testing.T) {
	j := jobAt(t.TempDir(), "a", 4)
	j.Write = func(context.Context, int, *os.File) error {
		return os.WriteFile(filepath.Join(j.Address, plan{"0123456789abcdef", 4}.partName(1, ".txt")), nil, 0o666)
	}
	outcome, err := j.Do(t.Context(), Task{0, 2})
	require.ErrorIs(t, err, ErrOther)
	require.Equal(t, 1, outcome.Written)
}

func TestAFolderWithOtherFilesIsLeftAlone(t *testing.T) {
	j := jobAt(t.TempDir(), "a", 2)
	j.Supersede, j.Beside = true, []string{"list"}
	require.NoError(t, os.WriteFile(filepath.Join(j.Address, "list"), nil, 0o666))
	_, err := j.Do(t.Context(), Task{})
	require.ErrorContains(t, err, "holds other files, such as list")
	require.FileExists(t, filepath.Join(j.Address, "list"))
}

func FuzzManifest(f *testing.F) {
	f.Add([]byte(`{"format":1,"id":"0123456789abcdef","parts":["part-00000-of-00001-0123456789abcdef.txt"]}`))
	f.Add([]byte(`{"format":1,"id":"0123456789abcdef","parts":["../part-00000-of-00001-0123456789abcdef.txt"]}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		m, err := parseManifest(text)
		if err != nil {
			return
		}
		for i, name := range m.Parts {
			require.True(t, m.plan().stateOf([]vfs.Entry{{Name: name}}).finished[i])
			require.Equal(t, filepath.Base(name), name)
		}
	})
}
