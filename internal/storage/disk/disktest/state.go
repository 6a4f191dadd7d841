// Package disktest records the states in which a program would leave a folder if it were killed.
package disktest

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// State is the content of a folder's files, by their paths below it. The paths of folders end in a slash.
type State map[string]string

// Read returns the state of a folder, without the files and folders whose names are ignored. A missing folder is empty.
func Read(dir string, ignored func(name string) bool) (State, error) {
	s := State{}
	err := fs.WalkDir(os.DirFS(dir), ".", func(path string, e fs.DirEntry, err error) error {
		switch {
		case err != nil, path == ".":
			return err
		case ignored(e.Name()) && e.IsDir():
			return fs.SkipDir
		case ignored(e.Name()):
			return nil
		case e.IsDir():
			s[path+"/"] = ""
			return nil
		}
		content, err := os.ReadFile(filepath.Join(dir, path))
		s[path] = string(content)
		return err
	})
	if errors.Is(err, fs.ErrNotExist) && len(s) == 0 {
		err = nil
	}
	return s, err
}

// Restore returns a new folder in this state.
func (s State) Restore(t testing.TB) string {
	dir := t.TempDir()
	for path, content := range s {
		require.NoError(t, os.MkdirAll(filepath.Join(dir, filepath.Dir(path)), 0o777))
		if !strings.HasSuffix(path, "/") {
			require.NoError(t, os.WriteFile(filepath.Join(dir, path), []byte(content), 0o666))
		}
	}
	return dir
}
