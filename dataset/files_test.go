package dataset

import (
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// What decides whether two machines have the same images: the same files have one identity, copies have the same sums, and so
// has their pack.
func TestFilesAreTold(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, Synth(t.Context(), dir+"/set", SynthConfig{Classes: 4, Images: 2, Side: 16, Seed: 1}))
	require.NoError(t, os.CopyFS(dir+"/copy", os.DirFS(dir+"/set")))
	look := func(path string) (*Set, *Files, []uint64) {
		set, err := Open(path, LayoutAuto)
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, set.Close()) })
		set, files, err := NewFiles(t.Context(), set)
		require.NoError(t, err)
		var read atomic.Int64
		sums, err := files.Sums(t.Context(), func() { read.Add(1) })
		require.NoError(t, err)
		require.EqualValues(t, len(sums), read.Load())
		require.Len(t, sums, len(set.Train.Images)+len(set.Test.Images))
		return set, files, sums
	}
	set, files, sums := look(dir + "/set")
	_, again, _ := look(dir + "/set")
	_, other, copies := look(dir + "/copy")
	require.Equal(t, files.Identity(), again.Identity())
	require.NotEqual(t, files.Identity(), other.Identity())
	require.Equal(t, sums, copies)
	require.NotContains(t, sums, uint64(0))

	require.NoError(t, Pack(t.Context(), dir+"/pack", set, PackOptions{}))
	_, packed, same := look(dir + "/pack")
	require.Equal(t, sums, same)
	require.NoError(t, packed.Usable(3))
	require.Zero(t, packed.Identity())

	n := len(set.Train.Images)
	require.Equal(t, set.Test.File(1), files.File(n+1))
	require.NoError(t, os.WriteFile(set.Test.File(1), []byte("no image"), 0o644))
	require.ErrorContains(t, files.Usable(n+1), set.Test.File(1))
	_, changed, now := look(dir + "/set")
	require.NotEqual(t, files.Identity(), changed.Identity())
	require.NotEqual(t, sums[n+1], now[n+1])
	require.NoError(t, os.Remove(set.Test.File(1)))
	_, _, now = look(dir + "/set")
	require.Zero(t, now[n+1])
}

// While a run trains, a file that is only touched is the same image, and a file with other contents is refused. The changed file
// does not count as broken, because it may be intact on other machines, so no other image replaces it.
func TestAFileThatChangesMeanwhile(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "set")
	require.NoError(t, Synth(t.Context(), dir, SynthConfig{Classes: 4, Images: 2, Side: 16, Seed: 1}))
	set, err := Open(dir, LayoutAuto)
	require.NoError(t, err)
	set, err = set.With(Delivery{ReplaceBroken: true})
	require.NoError(t, err)
	set, files, err := NewFiles(t.Context(), set)
	require.NoError(t, err)
	_, err = files.Sums(t.Context(), func() {})
	require.NoError(t, err)

	file := set.Train.File(0)
	require.NoError(t, os.Chtimes(file, time.Time{}, time.Unix(1, 0)))
	_, err = set.Train.Decode(0)
	require.NoError(t, err)
	another, err := os.ReadFile(set.Train.File(1))
	require.NoError(t, err)
	for _, contents := range [][]byte{another, another[:len(another)/2]} {
		require.NoError(t, os.WriteFile(file, contents, 0o644))
		_, err = set.Train.Decode(0)
		require.ErrorIs(t, err, errChanged)
		require.ErrorContains(t, err, file)
		require.False(t, Unusable(err))
	}
	require.NoError(t, files.Refresh(t.Context()))
	_, err = set.Train.Decode(0)
	require.NoError(t, err, "broken, and replaced")
	require.Error(t, set.Train.Replaced(0))
}

func TestAFileThatChangesBeforeItIsHashed(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "set")
	require.NoError(t, Synth(t.Context(), dir, SynthConfig{Classes: 4, Images: 2, Side: 16, Seed: 1}))
	set, err := Open(dir, LayoutAuto)
	require.NoError(t, err)
	set, files, err := NewFiles(t.Context(), set)
	require.NoError(t, err)
	another, err := os.ReadFile(set.Train.File(1))
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(set.Train.File(0), append(another, 0), 0o644))
	require.NoError(t, os.Chmod(set.Train.File(1), 0o600))
	require.ErrorIs(t, files.Usable(0), errChanged)
	require.NoError(t, files.Usable(1))
	sums, err := files.Sums(t.Context(), func() {})
	require.NoError(t, err)
	require.Zero(t, sums[0], "the new content is not adopted")
}
