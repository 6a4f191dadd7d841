package hub

import (
	"context"
	"crypto/sha1"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io/fs"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const commit = "0123456789abcdef0123456789abcdef01234567"

// published serves networks as huggingface.co does: large files are on another server.
type published struct {
	*httptest.Server
	files    map[string]string
	cut      atomic.Int64 // bytes after which the next answers of the other server break off, 0 for none
	damage   atomic.Bool
	hideSize atomic.Bool // as a mirror that does not announce the size of large files
	requests atomic.Int64
	trouble  atomic.Pointer[trouble]
	ranges   []string
	tokens   map[string]bool
}

// trouble is an answer that the next requests of a method get in place of the right one.
type trouble struct {
	method        string
	status, times int
	header        http.Header
}

func (p *published) troubled(w http.ResponseWriter, r *http.Request) bool {
	t := p.trouble.Load()
	if t == nil || t.method != r.Method || t.times == 0 {
		return false
	}
	p.trouble.Store(&trouble{t.method, t.status, t.times - 1, t.header})
	maps.Copy(w.Header(), t.header)
	w.WriteHeader(t.status)
	return true
}

func serve(t *testing.T, files map[string]string) *published {
	p := &published{files: files, tokens: map[string]bool{}}
	store := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		p.tokens["store "+r.Header.Get("Authorization")] = true
		if p.troubled(w, r) {
			return
		}
		content := files[strings.TrimPrefix(r.URL.Path, "/")]
		if p.damage.Load() {
			content = strings.ToUpper(content)
		}
		begin := 0
		if r.Header.Get("Range") != "" {
			p.ranges = append(p.ranges, r.Header.Get("Range"))
			_, err := fmt.Sscanf(r.Header.Get("Range"), "bytes=%d-", &begin)
			assert.NoError(t, err)
			if begin >= len(content) {
				w.WriteHeader(http.StatusRequestedRangeNotSatisfiable)
				return
			}
			w.Header().Set("Content-Length", fmt.Sprint(len(content)-begin))
			w.WriteHeader(http.StatusPartialContent)
		} else {
			w.Header().Set("Content-Length", fmt.Sprint(len(content)))
		}
		content = content[begin:]
		if cut := int(p.cut.Load()); cut > 0 && cut < len(content) {
			_, _ = w.Write([]byte(content[:cut]))
			w.(http.Flusher).Flush()
			panic(http.ErrAbortHandler)
		}
		_, _ = w.Write([]byte(content))
	}))
	p.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		p.requests.Add(1)
		p.tokens[r.Header.Get("Authorization")] = true
		repo, file, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/"), "/resolve/")
		revision, file, _ := strings.Cut(file, "/")
		switch content, ok := files[file]; {
		case p.troubled(w, r):
		case repo == "old/name":
			http.Redirect(w, r, "/a/net/resolve/"+revision+"/"+file, http.StatusTemporaryRedirect)
		case repo == "a/gated":
			w.Header().Set("X-Error-Code", "GatedRepo")
			w.WriteHeader(http.StatusForbidden)
		case repo != "a/net":
			w.Header().Set("X-Error-Code", "RepoNotFound")
			w.WriteHeader(http.StatusUnauthorized)
		case revision != "main" && revision != commit:
			w.Header().Set("X-Error-Code", "RevisionNotFound")
			w.WriteHeader(http.StatusNotFound)
		case !ok:
			w.Header().Set("X-Repo-Commit", commit)
			w.Header().Set("X-Error-Code", "EntryNotFound")
			w.WriteHeader(http.StatusNotFound)
		case strings.HasSuffix(file, ".safetensors"):
			sum := sha256.Sum256([]byte(content))
			w.Header().Set("X-Repo-Commit", commit)
			w.Header().Set("X-Linked-Etag", `"`+hex.EncodeToString(sum[:])+`"`)
			if !p.hideSize.Load() {
				w.Header().Set("X-Linked-Size", fmt.Sprint(len(content)))
			}
			http.Redirect(w, r, store.URL+"/"+file, http.StatusFound)
		default:
			sum := sha1.Sum(fmt.Appendf(nil, "blob %d\x00%s", len(content), content))
			w.Header().Set("X-Repo-Commit", commit)
			w.Header().Set("ETag", `"`+hex.EncodeToString(sum[:])+`"`)
			_, _ = w.Write([]byte(content))
		}
	}))
	t.Cleanup(store.Close)
	t.Cleanup(p.Close)
	for _, v := range []string{"HF_HUB_CACHE", "HUGGINGFACE_HUB_CACHE", "HF_HUB_OFFLINE", "TRANSFORMERS_OFFLINE", "HF_TOKEN", "HUGGING_FACE_HUB_TOKEN",
		"HF_TOKEN_PATH", "HF_HUB_DISABLE_IMPLICIT_TOKEN", "HF_HUB_ETAG_TIMEOUT", "HF_HUB_DOWNLOAD_TIMEOUT"} {
		t.Setenv(v, "")
	}
	t.Setenv("HF_HOME", t.TempDir())
	t.Setenv("HF_ENDPOINT", p.URL)
	return p
}

// arrivals is a Progress that ignores notes.
type arrivals func(done, total int64)

func (a arrivals) Arrived(_ string, done, total int64) { a(done, total) }

func (arrivals) Note(string) {}

func client(t *testing.T, name string, progress Progress) *Client {
	n, ok := Parse(name)
	require.True(t, ok, name)
	c := New(n, progress)
	c.backoff = 0
	return c
}

func content(t *testing.T, path string, err error) string {
	t.Helper()
	require.NoError(t, err)
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	return string(text)
}

// The cache is shared with Hugging Face's libraries. A cached file needs one request, or none if the name has a commit.
func TestFilesAreKeptAsHuggingFaceKeepsThem(t *testing.T) {
	weights := strings.Repeat("weights ", 1000)
	p := serve(t, map[string]string{"config.json": "{}", "model.safetensors": weights})
	require.NoError(t, os.WriteFile(filepath.Join(os.Getenv("HF_HOME"), "token"), []byte("secret\n"), 0o600))
	var done, total int64
	c := client(t, "old/name", arrivals(func(d, n int64) { done, total = d, n }))
	path, err := c.File(t.Context(), "config.json")
	assert.Equal(t, "{}", content(t, path, err))
	path, err = c.File(t.Context(), "model.safetensors")
	assert.Equal(t, weights, content(t, path, err))
	assert.Equal(t, [2]int64{8000, 8000}, [2]int64{done, total})
	assert.Equal(t, "old/name@"+commit, c.Name().String())
	assert.Equal(t, map[string]bool{"Bearer secret": true, "store ": true}, p.tokens, "other servers do not get the token")

	folder := filepath.Join(os.Getenv("HF_HOME"), "hub", "models--old--name")
	assert.Equal(t, commit, content(t, filepath.Join(folder, "refs", "main"), nil))
	to, err := os.Readlink(filepath.Join(folder, "snapshots", commit, "config.json"))
	require.NoError(t, err)
	assert.Equal(t, filepath.Join("..", "..", "blobs", "9e26dfeeb6e641a33dae4961196235bdb965b21b"), to)
	_, err = c.File(t.Context(), "other.json")
	assert.ErrorIs(t, err, fs.ErrNotExist)

	asked := p.requests.Load()
	again := client(t, "old/name", nil)
	for _, file := range []string{"config.json", "model.safetensors"} {
		_, err = again.File(t.Context(), file)
		require.NoError(t, err)
	}
	_, err = again.File(t.Context(), "other.json")
	assert.ErrorIs(t, err, fs.ErrNotExist)
	assert.Equal(t, asked+2, p.requests.Load(), "the one question is led on to the new name")
	p.Close()
	for _, name := range []string{"old/name", "old/name@" + commit} { // without the server
		_, err = client(t, name, nil).File(t.Context(), "model.safetensors")
		assert.NoError(t, err)
	}
}

// A connection that breaks is opened again, and what has arrived is not fetched twice, also by another process.
func TestDownloadsGoOn(t *testing.T) {
	weights := strings.Repeat("weights ", 1000)
	p := serve(t, map[string]string{"model.safetensors": weights})
	p.cut.Store(3000)
	path, err := client(t, "a/net", nil).File(t.Context(), "model.safetensors")
	assert.Equal(t, weights, content(t, path, err))
	assert.Equal(t, []string{"bytes=3000-", "bytes=6000-"}, p.ranges)

	require.NoError(t, os.RemoveAll(filepath.Join(os.Getenv("HF_HOME"), "hub")))
	ctx, cancel := context.WithCancel(t.Context())
	_, err = client(t, "a/net", arrivals(func(int64, int64) { cancel() })).File(ctx, "model.safetensors")
	require.ErrorIs(t, err, context.Canceled)
	snapshots, err := filepath.Glob(filepath.Join(os.Getenv("HF_HOME"), "hub", "*", "snapshots", "*", "*"))
	require.NoError(t, err)
	assert.Empty(t, snapshots)
	p.ranges = nil
	path, err = client(t, "a/net", nil).File(t.Context(), "model.safetensors")
	assert.Equal(t, weights, content(t, path, err))
	assert.NotEmpty(t, p.ranges)
}

func TestDamagedFilesAreNotKept(t *testing.T) {
	p := serve(t, map[string]string{"model.safetensors": "weights"})
	p.damage.Store(true)
	_, err := client(t, "a/net", nil).File(t.Context(), "model.safetensors")
	assert.ErrorContains(t, err, "arrived damaged; repeat the command")
	p.damage.Store(false)
	path, err := client(t, "a/net", nil).File(t.Context(), "model.safetensors")
	assert.Equal(t, "weights", content(t, path, err))
}

func TestRefusalsSayWhatToDo(t *testing.T) {
	p := serve(t, map[string]string{"config.json": "{}"})
	for name, want := range map[string]string{
		"a/gated":       "accept them at",
		"a/missing":     "check the name",
		"a/net@missing": "has no revision missing",
	} {
		_, err := client(t, name, nil).File(t.Context(), "config.json")
		assert.ErrorContains(t, err, want)
	}
	t.Setenv("HF_HUB_OFFLINE", "1")
	asked := p.requests.Load()
	_, err := client(t, "a/net", nil).File(t.Context(), "config.json")
	assert.ErrorContains(t, err, "HF_HUB_OFFLINE")
	assert.NotErrorIs(t, err, fs.ErrNotExist)
	assert.Equal(t, asked, p.requests.Load())
	t.Setenv("HF_HUB_OFFLINE", "0")
	t.Setenv("HF_HUB_CACHE", filepath.Join(os.DevNull, "hub"))
	_, err = client(t, "a/net", nil).File(t.Context(), "config.json")
	assert.ErrorContains(t, err, "set HF_HOME to a folder that can be written")
	assert.NotErrorIs(t, err, fs.ErrNotExist)
	t.Setenv("HF_HUB_CACHE", "")
	p.Close()
	_, err = client(t, "a/net", nil).File(t.Context(), "config.json")
	assert.ErrorContains(t, err, "cannot be reached")
}

func TestNames(t *testing.T) {
	for text, ok := range map[string]bool{
		"facebook/dinov2-small": true, "timm/resnet50.a1_in1k@main": true, "a/b@" + commit: true, "a/b@refs/pr/1": true,
		"a": false, "a/b/c": false, "./a": false, "../a": false, "/a/b": false, "a/..": false, "s3://a/b": false, "a/b@../../c": false, "": false,
	} {
		n, parsed := Parse(text)
		assert.Equal(t, ok, parsed, text)
		if ok {
			assert.Equal(t, text, n.String())
		}
	}
}

func TestPastedNames(t *testing.T) {
	for text, want := range map[string]string{
		"hf-hub:a/b": "a/b", "hf_hub:a/b@v1": "a/b@v1", "hf://a/b": "a/b", "https://huggingface.co/a/b": "a/b", "hf.co/a/b/": "a/b",
		"https://huggingface.co/a/b?library=timm": "a/b", "https://huggingface.co/a/b/tree/refs%2Fpr%2F1": "a/b@refs/pr/1",
		"https://example.com/a/b": "", "https://huggingface.co/a/b/blob/main/other.bin": "", "https://huggingface.co/a/b/tree/..": "",
	} {
		n, _ := Parse(text)
		assert.Equal(t, want, n.String(), text)
	}
}

// No name leads out of its folder of the cache.
func FuzzParse(f *testing.F) {
	for _, text := range []string{"a/b@refs/pr/1", "hf-hub:a/b", "https://huggingface.co/a/b/tree/v1?x"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if n, ok := Parse(text); ok {
			again, _ := Parse(n.String())
			require.Equal(t, n, again)
			require.True(t, filepath.IsLocal(n.String()))
		}
	})
}
