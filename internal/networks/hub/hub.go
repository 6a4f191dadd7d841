// Package hub fetches files of networks that others have published on huggingface.co, or on a server that speaks like it.
//
// Files are kept in Hugging Face's own cache, so that Python's libraries and this package share them:
//
//	HF_HUB_CACHE/models--OWNER--NAME/
//	  refs/main                    the commit that a branch or tag was when it was last looked up
//	  blobs/ETAG                   contents, named by their hash; ETAG.incomplete while they arrive
//	  snapshots/COMMIT/config.json links to blobs
//	HF_HUB_CACHE/.locks/...        held by whoever writes a blob
//
// A blob is there whole or not at all: its hash is checked before it gets its name. What is there is never fetched
// again, and a commit that is there needs no network.
package hub

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/metrixml/metrix/internal/storage/disk"
)

// Name is a published network: OWNER/NAME, optionally with @REVISION, which is a branch, a tag or a commit.
type Name struct{ Repo, Revision string }

var (
	nameForm   = regexp.MustCompile(`^([A-Za-z0-9][\w.-]*/[A-Za-z0-9][\w.-]*)(?:@([\w][\w./-]*))?$`)
	commitForm = regexp.MustCompile(`^[0-9a-f]{40}$`)
)

// Parse reads a name; ok is false for what cannot be one.
func Parse(text string) (n Name, ok bool) {
	m := nameForm.FindStringSubmatch(text)
	if m == nil || strings.Contains(text, "..") || strings.Contains(text, "--") {
		return n, false
	}
	return Name{m[1], m[2]}, true
}

// String writes the name as Parse reads it.
func (n Name) String() string {
	if n.Revision == "" {
		return n.Repo
	}
	return n.Repo + "@" + n.Revision
}

// Progress is told how much of a file has arrived.
type Progress func(file string, done, total int64)

// Client reads one network. Its methods may be called one after the other.
type Client struct {
	name     Name
	commit   string // empty until it is known
	cache    string // folder of all networks
	endpoint string
	token    string
	offline  bool
	ask      time.Duration // how long an answer may take
	silence  time.Duration // how long nothing may arrive
	progress Progress
}

// New returns a client with the settings that Hugging Face's libraries take from the environment: HF_HOME, HF_HUB_CACHE,
// HF_HUB_OFFLINE, HF_ENDPOINT, HF_TOKEN or the file that `hf auth login` writes, and HTTPS_PROXY. progress may be nil.
func New(name Name, progress Progress) *Client {
	home := os.Getenv("HF_HOME")
	if home == "" {
		base, err := os.UserHomeDir()
		if err != nil {
			base = os.TempDir()
		}
		home = filepath.Join(cmp.Or(os.Getenv("XDG_CACHE_HOME"), filepath.Join(base, ".cache")), "huggingface")
	}
	c := &Client{
		name: name, cache: cmp.Or(os.Getenv("HF_HUB_CACHE"), os.Getenv("HUGGINGFACE_HUB_CACHE"), filepath.Join(home, "hub")),
		endpoint: strings.TrimRight(cmp.Or(os.Getenv("HF_ENDPOINT"), "https://huggingface.co"), "/"),
		token:    cmp.Or(os.Getenv("HF_TOKEN"), os.Getenv("HUGGING_FACE_HUB_TOKEN")),
		offline:  on("HF_HUB_OFFLINE") || on("TRANSFORMERS_OFFLINE"),
		ask:      seconds("HF_HUB_ETAG_TIMEOUT", 10), silence: seconds("HF_HUB_DOWNLOAD_TIMEOUT", 30),
		progress: progress,
	}
	if c.token == "" && !on("HF_HUB_DISABLE_IMPLICIT_TOKEN") {
		if text, err := os.ReadFile(cmp.Or(os.Getenv("HF_TOKEN_PATH"), filepath.Join(home, "token"))); err == nil {
			c.token = strings.TrimSpace(string(text))
		}
	}
	if commitForm.MatchString(name.Revision) {
		c.commit = name.Revision
	}
	return c
}

func on(variable string) bool {
	switch strings.ToUpper(os.Getenv(variable)) {
	case "1", "ON", "YES", "TRUE":
		return true
	}
	return false
}

func seconds(variable string, other int) time.Duration {
	if d, err := time.ParseDuration(os.Getenv(variable) + "s"); err == nil && d > 0 {
		return d
	}
	return time.Duration(other) * time.Second
}

// Name is the name with the commit from which files have come, once File has returned one.
func (c *Client) Name() Name { return Name{c.name.Repo, cmp.Or(c.commit, c.name.Revision)} }

// folder is that of the network in the cache.
func (c *Client) folder() string {
	return filepath.Join(c.cache, "models--"+strings.ReplaceAll(c.name.Repo, "/", "--"))
}

// File returns the path of a file of the network on this machine, and fetches it if it is not there. All files come from
// one commit. If the server cannot be reached, it is the last commit that is known here. The error is an fs.ErrNotExist if the
// network has no file of that name.
func (c *Client) File(ctx context.Context, file string) (string, error) {
	if path, err := c.kept(c.commit, file); path != "" || err != nil {
		return path, err
	}
	if c.offline {
		return c.remembered(file, fmt.Errorf("%s of %s is not in %s, and HF_HUB_OFFLINE forbids to fetch it; unset it, or give a folder that has the files", file, c.name, c.cache))
	}
	head, err := c.look(ctx, file)
	if away := (*unreachable)(nil); errors.As(err, &away) {
		return c.remembered(file, err)
	}
	if head.commit != "" && c.commit == "" {
		c.commit = head.commit
		if err := note(c.ref(), c.commit); err != nil {
			return "", err
		}
	}
	if errors.Is(err, fs.ErrNotExist) && c.commit != "" { // remembered as Hugging Face's libraries do
		return "", errors.Join(err, note(filepath.Join(c.folder(), ".no_exist", c.commit, file), ""))
	}
	if err != nil {
		return "", err
	}
	if path, err := c.kept(c.commit, file); path != "" || err != nil {
		return path, err
	}
	if err := c.fetch(ctx, file, head); err != nil {
		return "", err
	}
	return filepath.Join(c.folder(), "snapshots", c.commit, file), nil
}

// unwritable says so of the cache. It is no fs.ErrNotExist, which would be one of the network.
func unwritable(err error) error {
	return fmt.Errorf("the cache of Hugging Face: %v; set HF_HOME to a folder that can be written", err)
}

// note writes a small file of the cache.
func note(path, text string) error {
	err := os.MkdirAll(filepath.Dir(path), 0o755)
	if err == nil {
		err = disk.WriteFile(path, []byte(text))
	}
	if err != nil {
		return unwritable(err)
	}
	return nil
}

// ref is the file that remembers the commit of a branch or tag.
func (c *Client) ref() string {
	return filepath.Join(c.folder(), "refs", filepath.FromSlash(cmp.Or(c.name.Revision, "main")))
}

// kept returns the path of a file of a commit if it is in the cache, or an fs.ErrNotExist if it is known that there is none.
func (c *Client) kept(commit, file string) (string, error) {
	if commit == "" {
		return "", nil
	}
	path := filepath.Join(c.folder(), "snapshots", commit, file)
	if _, err := os.Stat(path); err == nil {
		return path, nil
	}
	if _, err := os.Stat(filepath.Join(c.folder(), ".no_exist", commit, file)); err == nil {
		return "", fmt.Errorf("%s: %s: %w", c.name, file, fs.ErrNotExist)
	}
	return "", nil
}

// remembered returns a file of the last commit that is known here. Without one the error is why.
func (c *Client) remembered(file string, why error) (string, error) {
	commit := c.commit
	if commit == "" {
		text, err := os.ReadFile(c.ref())
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return "", err
		}
		commit = strings.TrimSpace(string(text))
	}
	path, err := c.kept(commit, file)
	switch {
	case path != "":
		c.commit = commit
		return path, nil
	case err != nil:
		return "", err
	}
	return "", why
}
