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

// folder returns the model's folder in the cache.
func (c *Client) folder() string {
	return filepath.Join(c.cache, "models--"+strings.ReplaceAll(c.name.Repo, "/", "--"))
}

// ref returns the path of the file that records the commit of the client's branch or tag.
func (c *Client) ref() string {
	return filepath.Join(c.folder(), "refs", filepath.FromSlash(cmp.Or(c.name.Revision, "main")))
}

// absence returns the path of the marker which records that a commit does not have a file.
func (c *Client) absence(commit, file string) string {
	return filepath.Join(c.folder(), ".no_exist", commit, file)
}

// lastCommit returns the client's commit, or else the last commit that the cache has recorded, or "".
func (c *Client) lastCommit() string {
	if c.commit != "" {
		return c.commit
	}
	text, _ := os.ReadFile(disk.Fresh(c.ref())) // Without this file, the server must be asked.
	return strings.TrimSpace(string(text))
}

// cached returns the path of a commit's file if the cache has it, and an fs.ErrNotExist if the cache knows that there is no
// such file. Otherwise it returns "" and nil: the cache cannot tell, and the server must be asked. The commit is "" if it is unknown.
func (c *Client) cached(commit, file string) (string, error) {
	if commit == "" {
		return "", nil
	}
	path := filepath.Join(c.folder(), "snapshots", commit, file)
	if _, err := os.Stat(disk.Fresh(path)); err == nil { // Fresh shows a file that another machine has just written over NFS.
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
	temporary := privateName(path)
	err := os.MkdirAll(filepath.Dir(path), folderMode)
	if err == nil {
		err = os.WriteFile(temporary, []byte(text), fileMode)
	}
	if err == nil {
		err = os.Rename(temporary, path)
	}
	if err != nil {
		_ = os.Remove(temporary)
	}
}

// privateName returns a temporary name beside path that no other process uses, on any machine.
func privateName(path string) string { return path + "." + rand.Text() + partialSuffix }

// unwritable returns the error of a cache that cannot be written. It does not wrap err, because callers would take an
// fs.ErrNotExist to mean that the model lacks the file.
func unwritable(err error) error {
	return fmt.Errorf("the cache of Hugging Face: %v; set HF_HOME to a folder that can be written, or HF_HUB_OFFLINE=1 to use only what is cached", err)
}
