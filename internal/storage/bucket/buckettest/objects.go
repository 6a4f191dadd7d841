package buckettest

import (
	"bytes"
	"crypto/rand"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/metrixml/metrix/internal/storage/bucket"
)

// objects is an HTTP handler for the S3 requests that metrix makes. It serves the bucket s3://runs from a local folder.
// It checks no signatures. The ETag of an object is its version in the store, in hexadecimal.
type objects struct {
	store   bucket.Store       // the folder, with a file for each object
	mu      sync.Mutex         // mu guards uploads, and keeps an object from being replaced while it is loaded.
	uploads map[string]*upload // uploads in progress, by ID
}

// upload is a multipart upload that has not been completed.
type upload struct {
	parts map[int][]byte // the content of each part, by part number from 1
}

// newObjects returns an empty bucket, whose folder is removed when the test ends.
func newObjects(t *testing.T) *objects {
	return &objects{store: bucket.OpenDir(t.TempDir()), uploads: map[string]*upload{}}
}

// nameOf is the name of the object that a request is about, or empty for the bucket.
func nameOf(r *http.Request) string {
	return strings.Trim(strings.TrimPrefix(r.URL.Path, "/runs"), "/")
}

// ServeHTTP implements http.Handler.
func (s *objects) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	err := s.serve(w, r)
	if errors.Is(err, fs.ErrNotExist) {
		w.WriteHeader(http.StatusNotFound)
	} else if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
	}
}

// serve answers a request, or returns an error for ServeHTTP to answer with. A success without a body leaves w alone, which means 200.
func (s *objects) serve(w http.ResponseWriter, r *http.Request) error {
	content, err := io.ReadAll(r.Body)
	if err != nil {
		return err
	}
	switch query := r.URL.Query(); {
	case query.Has("uploads"), query.Has("uploadId"):
		// In S3, the parameter uploads begins a multipart upload, and uploadId continues one.
		return s.serveMultipart(w, r, content)
	case r.Method == http.MethodPut:
		s.mu.Lock()
		defer s.mu.Unlock()
		return s.storeObject(r, content)
	case r.Method == http.MethodDelete:
		return s.store.Delete(r.Context(), nameOf(r))
	case nameOf(r) == "":
		return s.serveList(w, r)
	}
	return s.serveObject(w, r)
}

// storeObject creates or replaces the object that a request is about. The caller holds s.mu.
func (s *objects) storeObject(r *http.Request, content []byte) error {
	return s.store.Write(r.Context(), nameOf(r), bytes.NewReader(content), int64(len(content)))
}

// serveMultipart serves the requests of a multipart upload. One without an ID begins the upload, PUT adds a part, DELETE aborts
// the upload, and any other request completes it.
func (s *objects) serveMultipart(w http.ResponseWriter, r *http.Request, content []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	id := r.URL.Query().Get("uploadId")
	if id == "" {
		id = rand.Text()
		s.uploads[id] = &upload{parts: map[int][]byte{}}
		_, err := fmt.Fprintf(w, "<InitiateMultipartUploadResult><UploadId>%s</UploadId></InitiateMultipartUploadResult>", id)
		return err
	}
	u := s.uploads[id]
	if u == nil {
		return fs.ErrNotExist
	}
	if r.Method == http.MethodPut {
		number, err := strconv.Atoi(r.URL.Query().Get("partNumber"))
		u.parts[number] = content
		w.Header().Set("ETag", fmt.Sprintf(`"%d"`, number))
		return err
	}
	delete(s.uploads, id)
	if r.Method == http.MethodDelete {
		return nil
	}
	// The request's list of parts and their ETags is ignored. All uploaded parts are joined, so their numbers must have no gaps.
	var whole []byte
	for number := 1; number <= len(u.parts); number++ {
		whole = append(whole, u.parts[number]...)
	}
	if err := s.storeObject(r, whole); err != nil {
		return err
	}
	_, err := io.WriteString(w, "<CompleteMultipartUploadResult></CompleteMultipartUploadResult>")
	return err
}

// serveList answers with all objects whose names begin with the request's prefix, on a single page.
func (s *objects) serveList(w http.ResponseWriter, r *http.Request) error {
	names, err := s.store.List(r.Context(), r.URL.Query().Get("prefix"))
	if err != nil {
		return err
	}
	type object struct {
		Key, ETag string
		Size      int64
	}
	list := struct {
		XMLName  xml.Name `xml:"ListBucketResult"`
		Contents []object
	}{}
	for _, name := range names {
		o, err := s.store.Look(r.Context(), name)
		if err == nil { // The object may have been deleted meanwhile.
			list.Contents = append(list.Contents, object{name, fmt.Sprintf(`"%x"`, o.Version), o.Size})
		}
	}
	return xml.NewEncoder(w).Encode(list)
}

// serveObject answers a GET or HEAD request for an object.
func (s *objects) serveObject(w http.ResponseWriter, r *http.Request) error {
	content, version, err := s.load(r)
	if err != nil {
		return err
	}
	w.Header().Set("ETag", fmt.Sprintf(`"%x"`, version))
	http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(content)) // It handles Range and If-Match.
	return nil
}

// load returns the whole object that a request is about, and its version.
func (s *objects) load(r *http.Request) (content []byte, version string, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	o, err := s.store.Look(r.Context(), nameOf(r))
	if err != nil {
		return nil, "", err
	}
	reader, err := s.store.Read(r.Context(), nameOf(r), o.Version, 0, o.Size) // 0 is the offset.
	if err != nil {
		return nil, "", err
	}
	content, err = io.ReadAll(reader)
	return content, o.Version, errors.Join(err, reader.Close())
}
