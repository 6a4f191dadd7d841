package command

import (
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// filesOf returns the content of each file below a folder.
func filesOf(t *testing.T, dir string) map[string]string {
	files := map[string]string{}
	require.NoError(t, fs.WalkDir(os.DirFS(dir), ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		text, err := os.ReadFile(filepath.Join(dir, name))
		files[name] = string(text)
		return err
	}))
	return files
}

func TestTrainingInALinkedCopyLeavesTheOriginalAlone(t *testing.T) {
	w := newWorkspace(t)
	original := filepath.Join(w.dir, "original")
	w.train(t, "--out", original, "--workers=1", "--set=schedule.name=constant", "--set=train.steps=2")
	before := filesOf(t, original)
	for kind, link := range map[string]func(old, new string) error{"symbolic": os.Symlink, "hard": os.Link} {
		copied := filepath.Join(w.dir, kind)
		for name := range before {
			require.NoError(t, os.MkdirAll(filepath.Dir(filepath.Join(copied, name)), 0o777))
			require.NoError(t, link(filepath.Join(original, name), filepath.Join(copied, name)))
		}
		w.train(t, "--out", copied, "--workers=1", "--resume", "--set=train.steps=4")
		require.NotEqual(t, before["result.json"], filesOf(t, copied)["result.json"])
		after := filesOf(t, original)
		require.Len(t, after, len(before))
		for name := range before {
			require.True(t, before[name] == after[name], "%s links: %s has changed", kind, name)
		}
	}
}

func TestAnAuditReplacesTheLinksInItsFolder(t *testing.T) {
	w := newWorkspace(t)
	data, _ := misplaced(t, w)
	network, _ := savedNetwork(t)
	original, copied := t.TempDir(), t.TempDir()
	for _, name := range []string{auditVectors, auditTable} {
		require.NoError(t, os.WriteFile(filepath.Join(original, name), []byte("earlier"), 0o666))
		require.NoError(t, os.Symlink(filepath.Join(original, name), filepath.Join(copied, name)))
	}
	before := filesOf(t, original)
	_, _, _, err := execute(NewMetrix(), "audit", network, data, "--out", copied)
	require.NoError(t, err)
	require.Equal(t, before, filesOf(t, original))
	require.NotEqual(t, "earlier", filesOf(t, copied)[auditVectors])
}
