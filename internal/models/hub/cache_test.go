package hub

import (
	"context"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func get(t *testing.T, file string) (string, error) {
	return client(t, "a/net", nil).File(t.Context(), file)
}

func mustGet(t *testing.T, file string) string {
	t.Helper()
	path, err := get(t, file)
	return content(t, path, err)
}

// block puts a file in the place of a folder, so that not even root can write below it.
func block(t *testing.T, folder string) {
	require.NoError(t, os.RemoveAll(folder))
	require.NoError(t, os.MkdirAll(filepath.Dir(folder), 0o700))
	require.NoError(t, os.WriteFile(folder, nil, 0o600))
}

func TestCachedFilesNeedNoWriting(t *testing.T) {
	serve(t, map[string]string{"config.json": "{}"})
	mustGet(t, "config.json")
	c := client(t, "a/net", nil)
	before, err := os.Stat(c.ref())
	require.NoError(t, err)
	mustGet(t, "config.json")
	after, err := os.Stat(c.ref())
	require.NoError(t, err)
	assert.True(t, os.SameFile(before, after), "an unchanged ref is not written again")

	block(t, filepath.Dir(c.ref()))
	block(t, filepath.Join(c.folder(), ".no_exist"))
	assert.Equal(t, "{}", mustGet(t, "config.json"))
	_, err = get(t, "other.json")
	assert.EqualError(t, err, "a/net: other.json: file does not exist")
}

func TestCachedFilesOutlastRefusals(t *testing.T) {
	p := serve(t, map[string]string{"config.json": "{}", "model.safetensors": "weights"})
	mustGet(t, "config.json")
	for _, status := range []int{401, 403, 404, 429, 503} {
		p.trouble.Store(&trouble{http.MethodHead, status, 100, nil})
		asked := p.requests.Load()
		assert.Equal(t, "{}", mustGet(t, "config.json"), status)
		assert.Equal(t, asked+1, p.requests.Load(), "nothing is retried for a cached file")
	}
	p.trouble.Store(&trouble{http.MethodHead, 401, 1, http.Header{"X-Error-Code": {"GatedRepo"}}})
	c := client(t, "a/net", nil)
	_, err := c.File(t.Context(), "other.json")
	assert.ErrorIs(t, err, ErrNotCached)
	assert.ErrorContains(t, err, "set HF_TOKEN")
	_, err = c.File(t.Context(), "model.safetensors")
	assert.ErrorIs(t, err, ErrNotCached, "no second choice is fetched because the first one has failed")
	_, err = c.File(t.Context(), "config.json")
	assert.NoError(t, err)
}

func TestBusyServersAreAskedAgain(t *testing.T) {
	for _, method := range []string{http.MethodHead, http.MethodGet} {
		for _, status := range []int{429, 502} {
			p := serve(t, map[string]string{"model.safetensors": "weights"})
			p.trouble.Store(&trouble{method, status, retries + 1, nil})
			_, err := get(t, "model.safetensors")
			assert.ErrorIs(t, err, ErrAway)
			p.trouble.Store(&trouble{method, status, retries, nil})
			assert.Equal(t, "weights", mustGet(t, "model.safetensors"))
		}
	}
}

// notes is a Progress that ignores arrivals.
type notes func(text string)

func (notes) Arrived(string, int64, int64) {}

func (n notes) Note(text string) { n(text) }

func TestServersSayHowLongToWait(t *testing.T) {
	p := serve(t, map[string]string{"config.json": "{}"})
	for wait, header := range map[time.Duration]http.Header{
		time.Minute: {"Retry-After": {"60"}}, 55 * time.Second: {"Ratelimit": {`"resolvers";r=0;t=55`}},
	} {
		p.trouble.Store(&trouble{http.MethodHead, 429, 1, header})
		ctx, cancel := context.WithCancel(t.Context())
		_, err := client(t, "a/net", notes(func(text string) {
			assert.Contains(t, text, "trying again in "+wait.String())
			cancel()
		})).File(ctx, "config.json")
		assert.ErrorIs(t, err, context.Canceled)
	}
	p.trouble.Store(&trouble{http.MethodHead, 429, 1, http.Header{"Retry-After": {"86400"}}})
	_, err := get(t, "config.json")
	assert.ErrorContains(t, err, "try again later")
}

func TestABare404IsNotRemembered(t *testing.T) {
	p := serve(t, map[string]string{"config.json": "{}", "other.json": "[]"})
	c := client(t, "a/net", nil)
	_, err := c.File(t.Context(), "config.json")
	require.NoError(t, err)
	p.trouble.Store(&trouble{http.MethodHead, 404, 1, nil})
	_, err = c.File(t.Context(), "other.json")
	require.ErrorIs(t, err, fs.ErrNotExist)
	assert.NoFileExists(t, c.absence(commit, "other.json"))

	remember(c.absence(commit, "other.json"), "")
	_, err = c.File(t.Context(), "other.json")
	require.ErrorIs(t, err, fs.ErrNotExist)
	path, err := c.Recheck(t.Context(), "other.json")
	assert.Equal(t, "[]", content(t, path, err))
}

// Without locks, each download has a file of its own: one that ends first takes nothing away from another.
func TestDownloadsWithoutLocks(t *testing.T) {
	serve(t, map[string]string{"model.safetensors": "weights"})
	var overtake sync.Once
	c := client(t, "a/net", arrivals(func(int64, int64) {
		overtake.Do(func() { assert.Equal(t, "weights", mustGet(t, "model.safetensors")) })
	}))
	block(t, filepath.Join(c.cache, ".locks"))
	require.NoError(t, c.bringToCache(t.Context(), "model.safetensors"))
	blobs, err := os.ReadDir(filepath.Join(c.folder(), "blobs"))
	require.NoError(t, err)
	assert.Len(t, blobs, 1)
}

func TestEnvironmentIsReadAsPythonReadsIt(t *testing.T) {
	serve(t, nil)
	t.Setenv("HOME", "/home/u")
	t.Setenv("TEAM", "vision")
	for home, want := range map[string]string{
		"~/hf": "/home/u/hf", "$HOME/${TEAM}": "/home/u/vision", "/a/~/$NOT_SET_AT_ALL": "/a/~/$NOT_SET_AT_ALL",
	} {
		t.Setenv("HF_HOME", home)
		assert.Equal(t, filepath.Join(want, "hub"), environment().cache)
	}
	t.Setenv("HF_TOKEN", " secret\r\n")
	assert.Equal(t, "secret", environment().token)
}
