// Package hub fetches files of networks that others have published on huggingface.co, or on a server that speaks like it.
//
// Files are kept in Hugging Face's own cache, so that Python's libraries and this package share them:
//
//	HF_HUB_CACHE/models--OWNER--NAME/
//	  refs/main                    the commit that a branch or tag was when it was last looked up
//	  blobs/ETAG                   contents, named by their hash; ETAG.HOST.incomplete while they arrive
//	  snapshots/COMMIT/config.json links to blobs
//	  .no_exist/COMMIT/FILE        the server has said that the commit has no such file
//	HF_HUB_CACHE/.locks/...        held by whoever writes a blob
//
// A blob is there whole or not at all: its hash is checked before it gets its name. What is there is never fetched
// again, and a commit that is there needs no network and no permission to write.
package hub

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"time"
)

// Progress is told what users should know while a pretrained model is opened.
type Progress interface {
	// Arrived says how many bytes of a file are there.
	Arrived(file string, done, total int64)
	// Note gives a sentence, such as why the client waits or what had to be guessed.
	Note(text string)
}

// Client reads one network. Its methods may be called one after the other.
type Client struct {
	settings
	name     Name
	commit   string        // empty until it is known
	failed   error         // why only the cache is used from now on
	backoff  time.Duration // before the first retry
	progress Progress
}

// New returns a client with the settings of the environment. progress may be nil.
func New(name Name, progress Progress) *Client {
	c := &Client{settings: environment(), name: name, backoff: time.Second, progress: progress}
	if name.IsPinned() {
		c.commit = name.Revision
	}
	return c
}

// Name is the name with the commit from which files have come, once File has returned one.
func (c *Client) Name() Name { return Name{c.name.Repo, cmp.Or(c.commit, c.name.Revision)} }

// ErrNotCached says that a file is not in the cache and cannot be brought there, if it exists at all. Other files of the model
// may be cached, and the client looks for them only there.
var ErrNotCached = errors.New("the file is not cached")

type notCached struct{ error }

func (e notCached) Is(target error) bool { return target == ErrNotCached }

func (e notCached) Unwrap() error { return e.error }

// File returns the path of a file of the network on this machine, and fetches it if it is not there. All files come from
// one commit. If the server cannot be reached or refuses, it is the last commit that is known here. The error is an
// fs.ErrNotExist if the network has no file of that name.
func (c *Client) File(ctx context.Context, file string) (string, error) {
	if path, err := c.kept(c.commit, file); path != "" || err != nil {
		return path, err
	}
	return c.Recheck(ctx, file)
}

// Recheck is File that asks the server again if the cache says that there is no such file: a faulty mirror may have said so.
func (c *Client) Recheck(ctx context.Context, file string) (string, error) {
	why := c.failed
	if c.offline {
		why = fmt.Errorf("%s of %s is not in %s, and HF_HUB_OFFLINE forbids to fetch it; unset it, or give a folder that has the files", file, c.name, c.cache)
	}
	if why == nil {
		why = c.retry(ctx, func() error {
			err := c.bring(ctx, file)
			if path, _ := c.kept(c.lastCommit(), file); path != "" && errors.Is(err, ErrAway) { // no reason to wait
				c.commit = c.lastCommit()
				return nil
			}
			return err
		})
	}
	if why != nil && ctx.Err() != nil {
		return "", why
	}
	commit := c.lastCommit()
	path, err := c.kept(commit, file)
	switch {
	case path != "":
		c.commit = commit
		return path, nil
	case err != nil:
		return "", err
	case why == nil:
		return "", fmt.Errorf("%s of %s has vanished from %s; repeat the command", file, c.name, c.cache)
	case errors.Is(why, fs.ErrNotExist):
		return "", why
	}
	c.failed = why
	return "", notCached{why}
}

// bring asks the server for a file, and fetches it unless it is cached.
func (c *Client) bring(ctx context.Context, file string) error {
	head, err := c.look(ctx, file)
	missing := errors.Is(err, fs.ErrNotExist)
	if err != nil && !missing {
		return err
	}
	if c.commit == "" && commitForm.MatchString(head.commit) {
		c.commit = head.commit
		remember(c.ref(), c.commit)
	}
	if missing {
		if head.absent && head.commit == c.commit && c.commit != "" { // a bare 404 may be a passing fault of a proxy
			remember(c.absence(c.commit, file), "")
		}
		return err
	}
	if path, _ := c.kept(c.commit, file); path != "" {
		return nil
	}
	return c.fetch(ctx, file, head)
}
