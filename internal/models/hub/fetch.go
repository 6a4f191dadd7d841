package hub

import (
	"cmp"
	"context"
	"crypto/sha1" //nolint:gosec // git's names of small files
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/message/progress"
	"github.com/metrixml/metrix/internal/storage/scratch"
)

// A Client, which serves one model, gets a file in two steps. headRequest asks for its metadata, and fetch brings it into the cache.
// The calls of the second step are:
//
//	fetch          locks the blob, and links it into the commit's snapshot
//	  obtain       skips a blob that exists, and starts from another machine's partial file if that is longer (partial.go)
//	    download   reconnects until the partial file is complete
//	      receive  reads from one connection
//	      finish   checks the hash, and renames the partial file to the blob

// ErrAway says that a server does not deliver a file now, or not to this machine. A later attempt may succeed.
var ErrAway = errors.New("the server is away")

// unreachable is the error of a server that gave no answer, or a faulty one. It is an ErrAway.
type unreachable struct{ error }

func (e *unreachable) Is(target error) bool { return target == ErrAway }

func (e *unreachable) Unwrap() error { return e.error }

// metadata is what a server says about a file.
type metadata struct {
	commit string // the commit that the requested revision stands for
	etag   string // SHA-256 of a large file, git's blob hash of a small one
	size   int64  // negative if unknown
	url    string // where the contents can be downloaded
	absent bool   // the server says expressly that the commit has no such file
}

// fileURL returns the URL of a file at the client's commit or, until that is known, at its branch or tag.
func (c *Client) fileURL(file string) string {
	revision := cmp.Or(c.commit, c.name.Revision, "main")
	return c.endpoint + "/" + c.name.Repo + "/resolve/" + url.PathEscape(revision) + "/" + file
}

// newRequest prepares a request. It has the user's token only if it goes to the endpoint, the Hub server that HF_ENDPOINT names.
func (c *Client) newRequest(ctx context.Context, method, address string) (*http.Request, error) {
	r, err := http.NewRequestWithContext(ctx, method, address, nil)
	if err != nil {
		return nil, fmt.Errorf("HF_ENDPOINT: %w", err)
	}
	r.Header.Set("User-Agent", "metrix")
	if c.token != "" && strings.HasPrefix(address, c.endpoint+"/") {
		r.Header.Set("Authorization", "Bearer "+c.token)
	}
	return r, nil
}

const maxRedirects = 5

// headRequest asks for a file's metadata. It follows redirects on the same host, so that renamed models are found. A redirect
// to another host, where large files are stored, is not followed but becomes the URL of the contents.
func (c *Client) headRequest(ctx context.Context, file string) (meta metadata, err error) {
	timed, cancel := context.WithTimeout(ctx, c.headTimeout)
	defer cancel()
	client := http.Client{CheckRedirect: func(r *http.Request, via []*http.Request) error {
		if len(via) > maxRedirects || r.URL.Host != via[0].URL.Host {
			return http.ErrUseLastResponse
		}
		return nil
	}}
	r, err := c.newRequest(timed, http.MethodHead, c.fileURL(file))
	if err != nil {
		return meta, err
	}
	r.Header.Set("Accept-Encoding", "identity") // so that Content-Length is the file's size
	answer, err := client.Do(r)
	if err != nil {
		if ctx.Err() != nil { // The caller has given up. If only timed has ended, the server counts as unreachable.
			return meta, ctx.Err()
		}
		err = &unreachable{fmt.Errorf("%s is not on this machine, and %s cannot be reached: %w", c.name, c.endpoint, err)}
		// MarkAbout attaches the error's code, with the model as its subject.
		return meta, event.ModelUnreachable.MarkAbout(c.name.String(), err)
	}
	_ = answer.Body.Close()
	meta = metadataOf(answer)
	return meta, c.refusal(answer, file, meta)
}

// metadataOf reads the headers of the answer to a HEAD request.
func metadataOf(answer *http.Response) metadata {
	meta := metadata{size: answer.ContentLength, url: answer.Request.URL.String(), absent: answer.Header.Get("X-Error-Code") == "EntryNotFound"}
	for r := answer; r != nil && meta.commit == ""; r = r.Request.Response { // goes back through the redirects
		meta.commit = r.Header.Get("X-Repo-Commit")
	}
	// For a large file, the answer is a redirect, and the headers X-Linked-* have the hash and the size of the file itself. If the
	// size is missing there, it is unknown, since Content-Length is that of the redirect.
	meta.etag = answer.Header.Get("X-Linked-Etag")
	isLarge := meta.etag != ""
	_, sizeErr := fmt.Sscan(answer.Header.Get("X-Linked-Size"), &meta.size) // Without that header, meta.size stays as it is.
	if isLarge && sizeErr != nil {
		meta.size = -1
	}
	if !isLarge {
		meta.etag = answer.Header.Get("ETag")
	}
	meta.etag = strings.Trim(strings.TrimPrefix(meta.etag, "W/"), `"`) // The header has the form "HASH" or W/"HASH".
	if to, err := answer.Location(); err == nil {
		meta.url = to.String()
	}
	return meta
}

// hashForm matches a usable etag: a SHA-1 or a SHA-256 in hexadecimal.
var hashForm = regexp.MustCompile(`^([0-9a-f]{40}|[0-9a-f]{64})$`)

// refusal returns an error that explains why an answer is unusable, or nil if it is usable. For the statuses 429 and 5xx,
// overloaded returns an error after which the request is worth repeating. A missing file is an fs.ErrNotExist.
func (c *Client) refusal(answer *http.Response, file string, meta metadata) error {
	if err := c.overloaded(answer, file); err != nil {
		return err
	}
	code := answer.Header.Get("X-Error-Code")
	// The specific error codes come before the statuses that accompany them.
	switch status := answer.StatusCode; {
	case status == http.StatusNotFound && (code == "EntryNotFound" || code == ""):
		return fmt.Errorf("%s: %s: %w", c.name, file, fs.ErrNotExist)
	case code == "RevisionNotFound":
		return fmt.Errorf("%s has no revision %s; leave @%[2]s out for the newest", c.name.Repo, c.name.Revision)
	case code == "GatedRepo":
		return fmt.Errorf("%s is given only to those who have accepted its terms; accept them at %s/%s, and set HF_TOKEN or run `hf auth login`",
			c.name, c.endpoint, c.name.Repo)
	case status == http.StatusUnauthorized, status == http.StatusForbidden, status == http.StatusNotFound:
		return fmt.Errorf("%s has no public model %s (%s); check the name, and for a private one set HF_TOKEN", c.endpoint, c.name, answer.Status)
	case status >= 400 || !commitForm.MatchString(meta.commit) || !hashForm.MatchString(meta.etag):
		return fmt.Errorf("%s answers %s to a request for %s of %s, and not as Hugging Face does; check HF_ENDPOINT and the proxy", c.endpoint, answer.Status, file, c.name)
	}
	return nil
}

// fetch brings a file into the cache: its contents as a blob, and a link to that in the snapshot of c.commit, which must be known.
// c.folder is the model's folder in the cache.
func (c *Client) fetch(ctx context.Context, file string, meta metadata) error {
	blob := filepath.Join(c.folder(), "blobs", meta.etag)
	link := filepath.Join(c.folder(), "snapshots", c.commit, file)
	for _, path := range []string{blob, link} {
		if err := os.MkdirAll(filepath.Dir(path), folderMode); err != nil {
			return unwritable(err)
		}
	}
	// lock waits for other processes that write this blob. release is nil if locking is impossible.
	release, err := lock(ctx, filepath.Join(c.cache, ".locks", filepath.Base(c.folder()), meta.etag+".lock"))
	if err != nil {
		return err
	}
	// The download goes into a partial file, which a later attempt on this machine resumes.
	partial := partialOfHost(blob)
	if release == nil { // Other processes may be downloading the same blob, so this one takes a name of its own, which is not resumed.
		partial = privateName(blob)
		release = func() { _ = os.Remove(partial) }
	}
	defer release()
	// If the disk is full, WithRoom empties metrix's cache there and tries again. obtain downloads the blob unless it exists by now.
	err = scratch.WithRoom(blob, func() error { return c.obtain(ctx, file, meta, partial, blob) })
	if scratch.Full(err) {
		return fmt.Errorf("%s of %s does not fit into the cache of Hugging Face: %w; free space there, or set HF_HOME to a larger disk", file, c.name, err)
	}
	if err != nil {
		return err
	}
	to, err := filepath.Rel(filepath.Dir(link), blob)
	if err != nil {
		return err
	}
	if err := os.Symlink(to, link); err == nil || errors.Is(err, os.ErrExist) {
		return nil
	}
	if err := os.Rename(blob, link); err != nil { // Without links, the blob itself moves, as in Hugging Face's libraries.
		return unwritable(err)
	}
	return nil
}

// download writes the contents of a file to blob, resuming from what is already in the file at partialPath. A connection that
// breaks is opened again as long as it has delivered some bytes.
func (c *Client) download(ctx context.Context, file string, meta metadata, partialPath, blob string) error {
	partialFile, err := os.OpenFile(partialPath, os.O_RDWR|os.O_CREATE, fileMode)
	if errors.Is(err, fs.ErrPermission) { // The file is left over from another user, and is replaced if it can be removed.
		if removeErr := os.Remove(partialPath); removeErr == nil {
			partialFile, err = os.OpenFile(partialPath, os.O_RDWR|os.O_CREATE, fileMode)
		}
	}
	if err != nil {
		return unwritable(err)
	}
	defer partialFile.Close() //nolint:errcheck // finish closes a complete file, and checks that
	for {
		sizeBefore, err := partialFile.Seek(0, io.SeekEnd)
		if err != nil {
			return err
		}
		if meta.size >= 0 && sizeBefore >= meta.size {
			break
		}
		interruption := c.receive(ctx, file, meta, partialFile, sizeBefore)
		if interruption == nil {
			break
		}
		sizeAfter, err := partialFile.Seek(0, io.SeekEnd)
		if err != nil {
			return err
		}
		if ctx.Err() != nil || sizeAfter <= sizeBefore {
			return interruption
		}
	}
	return c.finish(file, meta, partialFile, blob)
}

// receive appends the missing bytes of a file to partialFile, which already has size bytes. It makes one request.
func (c *Client) receive(ctx context.Context, file string, meta metadata, partialFile *os.File, size int64) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	idleTimer := time.AfterFunc(c.idleTimeout, func() { cancel(fmt.Errorf("nothing arrived for %v", c.idleTimeout)) })
	defer idleTimer.Stop()
	r, err := c.newRequest(ctx, http.MethodGet, meta.url)
	if err != nil {
		return err
	}
	r.Header.Set("Accept-Encoding", "identity")
	if size > 0 {
		r.Header.Set("Range", fmt.Sprintf("bytes=%d-", size))
	}
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		return c.connectionError(ctx, file, err)
	}
	defer answer.Body.Close() //nolint:errcheck // only read
	if err := c.overloaded(answer, file); err != nil {
		return err
	}
	switch answer.StatusCode {
	case http.StatusOK: // the server sends the file from its beginning
		size = 0
		if err := partialFile.Truncate(0); err != nil {
			return err
		}
	case http.StatusPartialContent: // The server sends the range that was asked for, which follows what partialFile has.
	case http.StatusRequestedRangeNotSatisfiable: // partialFile has all bytes of the file. The caller checks the hash.
		return nil
	default:
		return &unreachable{fmt.Errorf("%s of %s cannot be fetched: the server answers %s", file, c.name, answer.Status)}
	}
	if _, err := partialFile.Seek(size, io.SeekStart); err != nil {
		return err
	}
	// Each read postpones the idle timeout, and reports progress. size goes on to count the bytes of the file so far.
	_, err = io.Copy(partialFile, readerFunc(func(b []byte) (int, error) {
		n, err := answer.Body.Read(b)
		idleTimer.Reset(c.idleTimeout)
		if n > 0 {
			progress.Advance() // This records that the process is not stalled, whereas c.progress follows this download.
		}
		size += int64(n)
		if c.progress != nil {
			c.progress.Arrived(file, size, meta.size)
		}
		return n, err
	}))
	if scratch.Full(err) { // A full disk is no fault of the connection.
		return err
	}
	if err != nil {
		return c.connectionError(ctx, file, err)
	}
	return nil
}

// connectionError returns the error of a download whose connection has failed or has been idle for too long.
func (c *Client) connectionError(ctx context.Context, file string, err error) error {
	if cause := context.Cause(ctx); cause != nil {
		err = cause
	}
	return &unreachable{fmt.Errorf("fetching %s of %s: %w; repeat the command to continue", file, c.name, err)}
}

// readerFunc makes an io.Reader of a function.
type readerFunc func(b []byte) (int, error)

func (r readerFunc) Read(b []byte) (int, error) { return r(b) }

// finish closes partialFile and renames it to blob, if its hash is the one that the server has announced. Otherwise it removes the
// file, and returns an errDamaged.
func (c *Client) finish(file string, meta metadata, partialFile *os.File, blob string) error {
	size, err := partialFile.Seek(0, io.SeekEnd)
	if err != nil {
		return err
	}
	var sum hash.Hash = sha256.New()
	// A small file's etag is git's blob hash: the SHA-1 of a header and the contents.
	if len(meta.etag) == 2*sha1.Size {
		sum = sha1.New() //nolint:gosec // see above
		fmt.Fprintf(sum, "blob %d\x00", size)
	}
	if _, err := io.Copy(sum, io.NewSectionReader(partialFile, 0, size)); err != nil {
		return err
	}
	if hex.EncodeToString(sum.Sum(nil)) != meta.etag {
		_ = os.Remove(partialFile.Name())
		return fmt.Errorf("%s of %s %w; repeat the command to fetch it again", file, c.name, errDamaged)
	}
	err = errors.Join(partialFile.Sync(), partialFile.Close())
	if err == nil && !exists(blob) { // A file that another node has put there stays, since that node may be reading it.
		err = os.Rename(partialFile.Name(), blob)
	}
	if err != nil {
		return unwritable(err)
	}
	return nil
}
