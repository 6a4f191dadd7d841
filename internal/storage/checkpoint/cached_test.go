package checkpoint

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/storage/disk"
)

// savedAt saves a checkpoint whose model has a modification time. damage changes a byte of that file in place, and sets its time.
func savedAt(t *testing.T, modified time.Time) (folder string, damage func(modified time.Time)) {
	groups := map[string][]Tensor{"model": {{Name: "w", Shape: []int{1}, Data: []float32{1}}}}
	folder, err := Save(t.TempDir(), Manifest{Run: "run", RecipeHash: "hash", Recipe: "seed: 1", Step: 1, Seed: 1}, groups, 1)
	require.NoError(t, err)
	path := filepath.Join(folder, "model"+extension)
	require.NoError(t, os.Chtimes(path, modified, modified))
	return folder, func(modified time.Time) {
		content, err := os.ReadFile(path)
		require.NoError(t, err)
		content[len(content)-1]++
		require.NoError(t, os.WriteFile(path, content, 0o644))
		require.NoError(t, os.Chtimes(path, modified, modified))
	}
}

func TestVerifyCachedSeesAWrite(t *testing.T) {
	old, unsettled := time.Now().Add(-time.Hour), time.Now().Add(time.Hour)
	for name, times := range map[string][2]time.Time{"later": {old, old.Add(time.Second)}, "within one tick": {unsettled, unsettled}} {
		folder, damage := savedAt(t, times[0])
		_, err := VerifyCached(folder)
		require.NoError(t, err)
		damage(times[1])
		for range 2 { // A failure is not remembered as a success.
			_, err = VerifyCached(folder)
			require.ErrorContains(t, err, "is corrupt", name)
		}
	}
}

func TestOnlyTheCachedFunctionsTrustAStamp(t *testing.T) {
	old := time.Now().Add(-time.Hour)
	folder, damage := savedAt(t, old)
	_, err := VerifyCached(folder)
	require.NoError(t, err)
	damage(old)
	// Damage on the medium itself leaves the stamp as it was, which a write cannot imitate.
	path := filepath.Join(folder, "model"+extension)
	known, _ := verifiedFiles.Load(path)
	stamp, err := disk.ContentStamp(path)
	require.NoError(t, err)
	verifiedFiles.Store(path, verifiedFile{known.(verifiedFile).content, stamp})

	found, _, err := FindCached(filepath.Dir(folder))
	require.NoError(t, err, "the file is not read again")
	require.Equal(t, folder, found)
	_, _, err = Load(folder)
	require.ErrorContains(t, err, "is corrupt")
	_, err = Verify(folder)
	require.ErrorContains(t, err, "is corrupt")
	_, _, err = Find(filepath.Dir(folder))
	require.ErrorContains(t, err, "is corrupt")
}
