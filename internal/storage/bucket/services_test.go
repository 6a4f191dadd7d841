package bucket

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTheProbeNamesTheAnswerAndTheRemedy(t *testing.T) {
	for _, c := range []struct {
		method, parameter, code string
		status                  int
		kind                    error
		remedy                  string
	}{
		{},
		{http.MethodPost, "uploads", "NotImplemented", 501, ErrRefused, "multipart"},
		{http.MethodPost, "uploads", "PermanentRedirect", 301, ErrRefused, "AWS_REGION"},
		{http.MethodPost, "uploads", "SlowDown", 503, ErrAway, "network"},
		{http.MethodPut, "partNumber", "EntityTooLarge", 413, ErrRefused, "proxy"},
		{http.MethodPost, "uploadId", "InvalidPart", 400, ErrRefused, "multipart"},
		{http.MethodHead, "", "Forbidden", 403, ErrRefused, "s3:GetObject"},
		{http.MethodDelete, "", "AccessDenied", 403, ErrRefused, "s3:DeleteObject"},
	} {
		a := &amazon{t: t, spoil: func(w http.ResponseWriter, r *http.Request) bool {
			hit := r.Method == c.method && (c.parameter == "" || r.URL.Query().Has(c.parameter))
			if hit {
				mistake(c.code, c.status)(w)
			}
			return hit
		}}
		err := a.open("").Probe(t.Context(), "")
		require.ErrorIs(t, err, c.kind, c.code)
		if c.kind != nil {
			require.ErrorContains(t, err, c.code)
			require.ErrorContains(t, err, c.remedy)
		}
		require.True(t, a.parts == nil, "%s: no upload is abandoned", c.code)
		require.Equal(t, c.method == http.MethodDelete, a.object != nil, c.code)
	}
}

func TestTheProbeComparesWhatItReads(t *testing.T) {
	a := &amazon{t: t}
	a.spoil = func(http.ResponseWriter, *http.Request) bool {
		clear(a.object)
		return false
	}
	require.ErrorContains(t, a.open("").Probe(t.Context(), ""), "differs from what was written")
}

// The SDK alone retries no 429, and nothing at all after a hundred retries.
func TestThrottledRequestsAreRetried(t *testing.T) {
	requests := 0
	a := &amazon{t: t, spoil: func(w http.ResponseWriter, _ *http.Request) bool {
		requests++
		w.WriteHeader(http.StatusTooManyRequests)
		return true
	}}
	f := a.open("")
	for range 60 {
		_, err := f.Look(t.Context(), "log")
		require.ErrorIs(t, err, ErrAway)
	}
	require.Equal(t, 3*60, requests)
}

func TestAnObjectIsReplacedWhileItIsRead(t *testing.T) {
	a := &amazon{t: t, object: []byte("old")}
	a.spoil = func(_ http.ResponseWriter, r *http.Request) bool {
		if r.Method == http.MethodGet {
			a.object = []byte("newer")
		}
		return false
	}
	got, err := a.open("").ReadSmall(t.Context(), "result.json")
	require.NoError(t, err)
	require.Equal(t, "newer", string(got))
}

func TestListingsAreWholeOrFail(t *testing.T) {
	const page = `<ListBucketResult><IsTruncated>%t</IsTruncated><NextContinuationToken>%s</NextContinuationToken><Contents><Key>%s</Key></Contents></ListBucketResult>`
	for second, want := range map[string][]string{
		fmt.Sprintf(page, false, "", "a"): {"a", "b"}, fmt.Sprintf(page, true, "", "a"): nil, fmt.Sprintf(page, true, "2", "a"): nil,
	} {
		pages := map[string]string{"": fmt.Sprintf(page, true, "2", "b"), "2": second}
		a := &amazon{t: t, spoil: func(w http.ResponseWriter, r *http.Request) bool {
			_, _ = fmt.Fprint(w, pages[r.URL.Query().Get("continuation-token")])
			return true
		}}
		names, err := a.open("").List(t.Context(), "")
		require.Equal(t, want, names)
		require.Equal(t, want == nil, err != nil)
	}
}

func TestTheClustersBucketIsNeverAmazons(t *testing.T) {
	(&amazon{t: t}).open("") // This sets the environment variables.
	_, err := Open(t.Context(), "s3://metrix/weights")
	require.ErrorContains(t, err, "AWS_ENDPOINT_URL")
}
