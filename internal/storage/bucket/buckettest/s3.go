package buckettest

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

// Keys controls the access key of an in-process S3 server, so that a test can expire the key while it is in use. Signatures are
// not checked.
type Keys struct {
	t    *testing.T
	file string // the credentials file that clients read
	mu   sync.Mutex
	// valid is the only key that the server accepts, and made counts the keys so far.
	valid    string
	made     int
	refusals int

	Served func(*http.Request) // Served, if not nil, is called after each accepted request.
}

// EndingKeys starts the server, which keeps the bucket s3://runs in a local folder, and points clients to it.
func EndingKeys(t *testing.T) *Keys {
	t.Helper()
	store := newObjects(t)
	k := &Keys{t: t, file: filepath.Join(t.TempDir(), "credentials")}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !k.takes(r) {
			w.WriteHeader(http.StatusForbidden)
			_, _ = io.WriteString(w, "<Error><Code>InvalidAccessKeyId</Code><Message>there is no such key</Message></Error>")
			return
		}
		store.ServeHTTP(w, r)
		if k.Served != nil {
			k.Served(r)
		}
	}))
	t.Cleanup(server.Close)
	for variable, value := range map[string]string{
		"AWS_ENDPOINT_URL": server.URL, "AWS_REGION": "us-east-1", "AWS_ACCESS_KEY_ID": "", "AWS_SECRET_ACCESS_KEY": "",
		"AWS_SHARED_CREDENTIALS_FILE": k.file,
	} {
		t.Setenv(variable, value)
	}
	// These two calls make the first key, and write it to the credentials file.
	k.End()
	k.Renew()
	return k
}

// End makes the server refuse the key that clients have.
func (k *Keys) End() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.made++
	k.valid = fmt.Sprint("key", k.made)
}

// Renew gives clients the key that the server accepts, as a cluster replaces a mounted Secret.
func (k *Keys) Renew() {
	k.mu.Lock()
	defer k.mu.Unlock()
	text := fmt.Sprintf("[default]\naws_access_key_id = %s\naws_secret_access_key = secret\n", k.valid)
	if err := errors.Join(os.WriteFile(k.file+".new", []byte(text), 0o600), os.Rename(k.file+".new", k.file)); err != nil {
		k.t.Error(err)
	}
}

// Refusals returns the number of requests that had an expired key.
func (k *Keys) Refusals() int {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.refusals
}

func (k *Keys) takes(r *http.Request) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	ok := strings.Contains(r.Header.Get("Authorization"), "Credential="+k.valid+"/")
	if !ok {
		k.refusals++
	}
	return ok
}
