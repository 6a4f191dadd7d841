// Package hub downloads the files of pretrained models from huggingface.co, or from a server with the same API.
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
// A blob is either complete or absent: its hash is checked before it gets its name. A cached file is never fetched
// again, and a cached commit needs neither a network connection nor permission to write.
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
	// Arrived says how many bytes of a file have been downloaded.
	Arrived(file string, done, total int64)
	// Note gives a sentence, such as why the client waits or what had to be guessed.
	Note(text string)
}

// Client reads the files of one model. Its methods must not be called concurrently.
type Client struct {
	settings               // from the environment: the cache folder, the server, the token, and whether to stay offline
	name     Name          // the repository and the revision that was asked for: a branch, a tag or a commit
	commit   string        // the commit that all files come from; empty until it is known
	failure  error         // why only the cache is used from now on
	backoff  time.Duration // wait before the first retry
	progress Progress
}

// New returns a client with the settings of the environment. progress may be nil.
func New(name Name, progress Progress) *Client {
	c := &Client{settings: environment(), name: name, backoff: time.Second, progress: progress}
	if name.IsPinned() { // The revision is itself a commit.
		c.commit = name.Revision
	}
	return c
}

// Name returns the model's name. Once File has returned a path, the name has the commit that the files come from.
func (c *Client) Name() Name { return Name{c.name.Repo, cmp.Or(c.commit, c.name.Revision)} }

// ErrNotCached says that a file is not in the cache and cannot be brought there, if it exists at all. Other files of the model
// may be cached, and the client looks for them only there.
var ErrNotCached = errors.New("the file is not cached")

// notCached is the reason that a file could not be fetched. It keeps that reason's text, and also matches ErrNotCached.
type notCached struct{ error }

func (e notCached) Is(target error) bool { return target == ErrNotCached }

func (e notCached) Unwrap() error { return e.error }

// File returns the local path of one of the model's files, and fetches the file if it is not cached. All files come from one
// commit. If the server cannot be reached or refuses, that is the last commit that the cache knows. The error is an
// fs.ErrNotExist if the model has no file of that name.
func (c *Client) File(ctx context.Context, file string) (string, error) {
	// cached returns a path if the cache has the file, and an fs.ErrNotExist if it records that the commit has none. It returns
	// neither if it cannot tell, as while the commit is unknown.
	if path, err := c.cached(c.commit, file); path != "" || err != nil {
		return path, err
	}
	return c.Recheck(ctx, file)
}

// Recheck is like File, but asks the server again if the cache says that there is no such file. A faulty mirror may have said so.
func (c *Client) Recheck(ctx context.Context, file string) (string, error) {
	// serverErr is the reason that the server has not delivered the file. After one failure, or offline, the server is not asked.
	serverErr := c.failure
	if c.offline {
		serverErr = fmt.Errorf("%s of %s is not in %s, and HF_HUB_OFFLINE forbids to fetch it; unset it, or give a folder that has the files", file, c.name, c.cache)
	}
	if serverErr == nil {
		// retry repeats the function while the server answers that it is busy.
		serverErr = c.retry(ctx, func() error {
			err := c.bringToCache(ctx, file)
			// ErrAway says that the server does not deliver now. A file that the cache has for the last known commit then needs no retry.
			// lastCommit is c.commit, or else the commit that the cache has recorded for the branch or tag.
			if path, _ := c.cached(c.lastCommit(), file); path != "" && errors.Is(err, ErrAway) {
				c.commit = c.lastCommit()
				return nil
			}
			return err
		})
	}
	if serverErr != nil && ctx.Err() != nil { // The caller has given up, which is no failure of the server.
		return "", serverErr
	}
	// Whatever the server has done, the answer comes from the cache: the file, the record that it does not exist, or neither.
	commit := c.lastCommit()
	path, knownAbsent := c.cached(commit, file)
	switch {
	case path != "":
		c.commit = commit
		return path, nil
	case knownAbsent != nil:
		return "", knownAbsent
	case serverErr == nil:
		return "", fmt.Errorf("%s of %s has vanished from %s; repeat the command", file, c.name, c.cache)
	case errors.Is(serverErr, fs.ErrNotExist): // The server has answered, so it is still asked for other files.
		return "", serverErr
	}
	c.failure = serverErr
	return "", notCached{serverErr}
}

// bringToCache asks the server for a file, and fetches it unless it is cached. The first answer that names a commit sets c.commit.
// remember writes a small file of the cache: c.ref is the path under refs/, and c.absence the path under .no_exist/.
func (c *Client) bringToCache(ctx context.Context, file string) error {
	// A HEAD request returns the file's metadata. Even the answer for a missing file may name the commit.
	meta, err := c.headRequest(ctx, file)
	missing := errors.Is(err, fs.ErrNotExist)
	if err != nil && !missing {
		return err
	}
	if c.commit == "" && commitForm.MatchString(meta.commit) { // commitForm matches the hash of a commit.
		c.commit = meta.commit
		remember(c.ref(), c.commit)
	}
	if missing {
		// An absence is recorded only if the server states it expressly (meta.absent), for this commit. A bare 404 may be a passing
		// fault of a proxy.
		ofThisCommit := c.commit != "" && meta.commit == c.commit
		if meta.absent && ofThisCommit {
			remember(c.absence(c.commit, file), "")
		}
		return err
	}
	if path, _ := c.cached(c.commit, file); path != "" {
		return nil
	}
	return c.fetch(ctx, file, meta)
}
