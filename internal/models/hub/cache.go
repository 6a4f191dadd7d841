package hub

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/metrixml/metrix/internal/storage/disk"
)

// The umask alone limits who may write, so that a group can share the cache.
const folderMode, fileMode = 0o777, 0o666

// folder is that of the network in the cache.
func (c *Client) folder() string {
	return filepath.Join(c.cache, "models--"+strings.ReplaceAll(c.name.Repo, "/", "--"))
}

// ref is the file that remembers the commit of a branch or tag.
func (c *Client) ref() string {
	return filepath.Join(c.folder(), "refs", filepath.FromSlash(cmp.Or(c.name.Revision, "main")))
}

// absence is the file that remembers that a commit has no file of a name.
func (c *Client) absence(commit, file string) string {
	return filepath.Join(c.folder(), ".no_exist", commit, file)
}

// lastCommit is the commit of this client, or else the last one that is known here, or "".
func (c *Client) lastCommit() string {
	if c.commit != "" {
		return c.commit
	}
	text, _ := os.ReadFile(disk.Fresh(c.ref())) // without it the server must be asked
	return strings.TrimSpace(string(text))
}

// kept returns the path of a file of a commit if it is in the cache, or an fs.ErrNotExist if it is known that there is none.
func (c *Client) kept(commit, file string) (string, error) {
	if commit == "" {
		return "", nil
	}
	path := filepath.Join(c.folder(), "snapshots", commit, file)
	if _, err := os.Stat(disk.Fresh(path)); err == nil {
		return path, nil
	}
	if _, err := os.Stat(c.absence(commit, file)); err == nil {
		return "", fmt.Errorf("%s: %s: %w", c.name, file, fs.ErrNotExist)
	}
	return "", nil
}

// remember writes a small file of the cache if it has changed. A failure costs no more than a later request, and a cache may
// well be read-only, so none is reported.
func remember(path, text string) {
	if old, err := os.ReadFile(path); err == nil && string(old) == text {
		return
	}
	temporary := private(path)
	if os.MkdirAll(filepath.Dir(path), folderMode) != nil || os.WriteFile(temporary, []byte(text), fileMode) != nil || os.Rename(temporary, path) != nil {
		_ = os.Remove(temporary)
	}
}

// private is a name beside path that no other process has, on any machine.
func private(path string) string { return path + "." + rand.Text() + incomplete }

// unwritable says so of the cache. It is no fs.ErrNotExist, which would be one of the network.
func unwritable(err error) error {
	return fmt.Errorf("the cache of Hugging Face: %v; set HF_HOME to a folder that can be written, or HF_HUB_OFFLINE=1 to use only what is cached", err)
}
