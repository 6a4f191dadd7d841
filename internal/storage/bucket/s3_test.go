package bucket

import (
	"bytes"
	"encoding/xml"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// shop is a small store that speaks S3. It puts the parts of an upload together once ready is closed, and until then answers
// whoever asks as early says; with silent, it does not answer the first who asks at all.
type shop struct {
	t      *testing.T
	mu     sync.Mutex
	parts  map[string][]byte
	object []byte
	notes  http.Header // the metadata of the upload, and later of the object
	asked  int
	ready  chan struct{}
	silent bool
	early  func(w http.ResponseWriter)
	seen   []http.Header
}

func (s *shop) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	require.NoError(s.t, err)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.seen = append(s.seen, r.Header)
	q := r.URL.Query()
	switch {
	case r.Method == http.MethodPost && q.Has("uploads"):
		s.parts, s.notes = map[string][]byte{}, r.Header
		_, _ = fmt.Fprint(w, `<InitiateMultipartUploadResult><UploadId>1</UploadId></InitiateMultipartUploadResult>`)
	case r.Method == http.MethodPut && q.Has("partNumber"):
		s.parts[q.Get("partNumber")] = body
		w.Header().Set("ETag", `"`+q.Get("partNumber")+`"`)
	case r.Method == http.MethodPost:
		s.complete(w, r, body)
	case r.Method == http.MethodHead && s.object != nil:
		w.Header().Set("X-Amz-Meta-Upload", s.notes.Get("X-Amz-Meta-Upload"))
		w.Header().Set("Content-Length", fmt.Sprint(len(s.object)))
	default:
		w.WriteHeader(http.StatusNotFound)
	}
}

func (s *shop) complete(w http.ResponseWriter, r *http.Request, body []byte) {
	var list struct{ Part []struct{ PartNumber string } }
	require.NoError(s.t, xml.Unmarshal(body, &list))
	s.asked++
	select {
	case <-s.ready:
	default:
		if s.silent && s.asked == 1 {
			s.mu.Unlock()
			<-r.Context().Done()
			s.mu.Lock()
			return
		}
		if s.asked == 3 { // it has taken its time
			close(s.ready)
		}
		s.early(w)
		return
	}
	var whole []byte
	for _, p := range list.Part {
		whole = append(whole, s.parts[p.PartNumber]...)
	}
	s.object = whole
	_, _ = fmt.Fprint(w, `<CompleteMultipartUploadResult><Key>pack</Key></CompleteMultipartUploadResult>`)
}

func (s *shop) open(t *testing.T, p patience) *s3Store {
	server := httptest.NewServer(s)
	t.Cleanup(server.Close)
	return storeAt(t, server.URL, p)
}

func mistake(code string, status int) func(http.ResponseWriter) {
	return func(w http.ResponseWriter) {
		w.WriteHeader(status)
		_, _ = fmt.Fprintf(w, "<Error><Code>%s</Code><Message>no</Message></Error>", code)
	}
}

// An upload is done once readers find the object, whatever a store says while it puts the parts together.
func TestUploadsAreDoneWhenTheyAreThere(t *testing.T) {
	content := bytes.Repeat([]byte("0123456789abcdef"), minPartBytes/16*2+1)
	for _, c := range []struct {
		name   string
		early  func(http.ResponseWriter)
		silent bool
		want   string
	}{
		{"says it is done when it is not", func(w http.ResponseWriter) {
			_, _ = fmt.Fprint(w, `<CompleteMultipartUploadResult><Key>pack</Key></CompleteMultipartUploadResult>`)
		}, false, ""},
		{"says there is no such upload", mistake("NoSuchUpload", http.StatusNotFound), false, ""},
		{"says nothing", mistake("SlowDown", http.StatusServiceUnavailable), true, ""},
		{"refuses", mistake("InvalidPart", http.StatusBadRequest), false, "the store answers InvalidPart"},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := &shop{t: t, ready: make(chan struct{}), early: c.early, silent: c.silent}
			store := s.open(t, patience{tries: 1, silence: time.Minute, completion: time.Minute})
			if c.silent {
				store.completionClient = clientWith(100 * time.Millisecond)
			}
			f := &Folder{"s3://bucket/run", "run/", store}
			err := f.explain("write", "pack", store.Write(t.Context(), "run/pack", bytes.NewReader(content), int64(len(content))))
			if c.want != "" {
				require.ErrorContains(t, err, c.want)
				return
			}
			require.NoError(t, err)
			require.True(t, bytes.Equal(content, s.object))
		})
	}
}

// Other stores than Amazon's may refuse the checksums that Amazon's clients add since 2025.
func TestChecksumsAreForThoseWhoKnowThem(t *testing.T) {
	for variable, want := range map[string]bool{"": false, "when_required": false, "when_supported": true} {
		t.Setenv("AWS_REQUEST_CHECKSUM_CALCULATION", variable)
		s := &shop{t: t}
		store := s.open(t, patience{tries: 1, silence: time.Minute})
		_ = store.Write(t.Context(), "log", strings.NewReader("one"), 3)
		_, _ = store.Look(t.Context(), "log")
		_, _ = store.Read(t.Context(), "log", "", 0, 3)
		require.Len(t, s.seen, 3)
		found := false
		for _, header := range s.seen {
			for name := range header {
				found = found || strings.Contains(strings.ToLower(name), "checksum") || name == "X-Amz-Trailer"
			}
		}
		require.Equal(t, want, found, "with %q", variable)
	}
}

// Consoles make an object for a folder that is empty.
func TestFoldersOfConsolesAreEmpty(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = fmt.Fprint(w, `<ListBucketResult><Contents><Key>new/</Key></Contents><Contents><Key>new/pack.json</Key></Contents></ListBucketResult>`)
	}))
	defer server.Close()
	t.Setenv("AWS_ENDPOINT_URL", server.URL)
	t.Setenv("AWS_ACCESS_KEY_ID", "key")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
	f, err := Open(t.Context(), "s3://tests/new")
	require.NoError(t, err)
	names, err := f.List(t.Context(), "")
	require.NoError(t, err)
	require.Equal(t, []string{"pack.json"}, names)
}

func TestAddressingStyles(t *testing.T) {
	for _, c := range []struct {
		endpoint, style string
		want            bool
	}{
		{"https://oss-eu-central-1.aliyuncs.com", "", true},
		{"https://oss-eu-central-1.aliyuncs.com", "path", false},
		{"http://127.0.0.1:7070", "", false},
		{"https://store.example", "virtual", true},
	} {
		t.Setenv(addressingStyleVariable, c.style)
		require.Equal(t, c.want, usesVirtualHosts(c.endpoint), c)
	}
}
