package bucket

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws/retry"
	"github.com/stretchr/testify/require"
)

// Keys that expire are replaced in their file, as a cluster does with a Secret, while somebody reads and writes.
func TestKeysInAFileAreReadAgain(t *testing.T) {
	file := filepath.Join(t.TempDir(), "credentials")
	var generation atomic.Int64
	valid := func() string { return fmt.Sprint("key", generation.Load()) }
	write := func(key string) {
		text := fmt.Sprintf("[default]\naws_access_key_id = %s\naws_secret_access_key = secret\naws_session_token = session\n", key)
		require.NoError(t, os.WriteFile(file+".new", []byte(text), 0o600))
		require.NoError(t, os.Rename(file+".new", file))
	}
	refused := map[string]int{}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		key := valid()
		if !strings.Contains(r.Header.Get("Authorization"), "Credential="+key+"/") {
			refused[key]++
			write(key) // the new ones are there when the old ones have ended
			w.WriteHeader(http.StatusBadRequest)
			_, _ = fmt.Fprint(w, "<Error><Code>ExpiredToken</Code><Message>The provided token has expired.</Message></Error>")
			return
		}
		_, _ = fmt.Fprint(w, `<ListBucketResult></ListBucketResult>`)
	}))
	defer server.Close()
	for variable, value := range map[string]string{
		"AWS_ENDPOINT_URL": server.URL, "AWS_REGION": "us-east-1", "AWS_ACCESS_KEY_ID": "", "AWS_SECRET_ACCESS_KEY": "",
		"AWS_SHARED_CREDENTIALS_FILE": file,
	} {
		t.Setenv(variable, value)
	}
	write(valid())
	f, err := Open(t.Context(), "s3://bucket/run")
	require.NoError(t, err)
	for request := range int64(6) {
		generation.Store(request / 2)
		_, err := f.List(t.Context(), "")
		require.NoError(t, err)
	}
	require.Len(t, refused, 2, "keys have ended twice")
}

// Where there are no other keys, a refusal counts at once.
// openWithFixedKeys opens a folder of a store that gives the answers of a handler, with keys from the environment.
func openWithFixedKeys(t *testing.T, answer http.HandlerFunc) *Folder {
	server := httptest.NewServer(answer)
	t.Cleanup(server.Close)
	t.Setenv("AWS_ENDPOINT_URL", server.URL)
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	t.Setenv("AWS_ACCESS_KEY_ID", "key")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
	f, err := Open(t.Context(), "s3://bucket/run")
	require.NoError(t, err)
	return f
}

func TestWrongKeysAreTriedOnce(t *testing.T) {
	requests := 0
	f := openWithFixedKeys(t, func(w http.ResponseWriter, r *http.Request) {
		requests++
		if r.Method == http.MethodHead {
			w.WriteHeader(http.StatusBadRequest) // as Amazon does for expired session credentials
			return
		}
		w.WriteHeader(http.StatusForbidden)
		_, _ = fmt.Fprint(w, "<Error><Code>InvalidAccessKeyId</Code><Message>no</Message></Error>")
	})
	_, err := f.List(t.Context(), "")
	require.ErrorIs(t, err, ErrRefused)
	require.ErrorContains(t, err, "the store refuses the credentials (InvalidAccessKeyId: no)")
	_, err = f.Look(t.Context(), "log")
	require.ErrorIs(t, err, ErrRefused)
	require.Equal(t, 2, requests)
}

func TestRetriesOutlastARestartOfTheStore(t *testing.T) {
	const requests = 1000
	retryer := renewing{RetryerV2: retry.NewStandard()}
	var waited time.Duration
	for range requests {
		for attempt := 1; attempt < Tries; attempt++ {
			delay, err := retryer.RetryDelay(attempt, syscall.ECONNREFUSED)
			require.NoError(t, err)
			waited += delay
		}
	}
	require.Greater(t, waited/requests, 10*time.Second)
}

func TestAnExpiredTokenThatNobodyRenewsIsTriedOnce(t *testing.T) {
	var requests atomic.Int64
	t.Setenv("AWS_SESSION_TOKEN", "token")
	f := openWithFixedKeys(t, func(w http.ResponseWriter, _ *http.Request) {
		requests.Add(1)
		w.WriteHeader(http.StatusBadRequest)
		_, _ = fmt.Fprint(w, "<Error><Code>ExpiredToken</Code><Message>The provided token has expired.</Message></Error>")
	})
	_, err := f.List(t.Context(), "")
	require.ErrorIs(t, err, ErrRefused)
	require.EqualValues(t, 1, requests.Load())
}
