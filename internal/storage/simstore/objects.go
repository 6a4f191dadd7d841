package simstore

import (
	"bytes"
	"context"
	"fmt"
	"hash/crc32"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
)

// This file has the requests of S3 for whole objects. Each method of Client passes its effect to Client.do, which simulates the request
// with its retries. The effect runs under the store's lock and returns an HTTP status. The methods of Store here need that lock.
// An effect runs again if its answer is lost, as a retried request does in a real store.

// option is an option of a call of the SDK. The simulation ignores all of them.
type option = func(*s3.Options)

// pageSize is the most names in one answer to a listing.
const pageSize = 1000

// object is an object of the store. It never changes once it is stored. A multipart upload has an object too, before it is stored.
type object struct {
	name        string
	data        []byte
	metadata    map[string]string
	writeNumber int    // Store.writeCount at the start of its upload, which orders uploads by their start
	size        int64  // len(data), as a field because the SDK's answers take a pointer
	etag        string // As in real stores, equal content has the same ETag.

	overtaken bool // overtaken says that the object's name was written or deleted during its multipart upload.
}

// write stores an object if the conditions hold, and returns the status. ifMatch is the ETag that the stored object must have, and
// with ifNoneMatch there must be no such object. Both are nil for a write without conditions.
func (s *Store) write(o *object, ifMatch, ifNoneMatch *string) int {
	if status := s.checkConditions(o, ifMatch, ifNoneMatch); status != http.StatusOK {
		return status
	}
	old := s.objects[o.name]
	s.markOvertaken(o.name)
	s.lastWrittenAt[o.name] = time.Now() // Service.NameInterval counts from here.
	if old == nil {
		at, _ := slices.BinarySearch(s.names, o.name)
		s.names = slices.Insert(s.names, at, o.name)
	}
	// With LastBegunWins, an upload that began before that of the stored object reports success, but does not replace it.
	if old == nil || !s.LastBegunWins || old.writeNumber < o.writeNumber {
		o.size = int64(len(o.data))
		o.etag = fmt.Sprintf(`"%08x%x"`, crc32.ChecksumIEEE(o.data), o.size)
		s.objects[o.name] = o
	}
	return http.StatusOK
}

// checkConditions returns the status with which the service refuses a write for its conditions, or else 200.
func (s *Store) checkConditions(o *object, ifMatch, ifNoneMatch *string) int {
	old := s.objects[o.name]
	// s.Conditions says how the simulated service treats conditions. The first case that holds decides.
	switch {
	case ifMatch == nil && ifNoneMatch == nil, s.Conditions == Ignored:
		return http.StatusOK
	case s.Conditions == Rejected:
		return http.StatusNotImplemented
	// A Broken service fails every If-Match, and ignores If-None-Match.
	case s.Conditions == Broken && ifMatch != nil:
		return http.StatusPreconditionFailed
	case s.Conditions == Broken:
		return http.StatusOK
	// From here on, the service enforces the conditions.
	case ifMatch != nil && old == nil:
		return http.StatusNotFound
	case ifMatch != nil && !s.matches(*ifMatch, old), ifNoneMatch != nil && old != nil:
		return http.StatusPreconditionFailed
	case s.Conflicts && o.overtaken: // The name was written or deleted during this multipart upload.
		return http.StatusConflict
	}
	return http.StatusOK
}

// matches reports whether the If-Match of a write is the ETag of an object. A service with BareETags wants it without its quotes.
func (s *Store) matches(ifMatch string, o *object) bool {
	if s.BareETags {
		return ifMatch == strings.Trim(o.etag, `"`)
	}
	return ifMatch == o.etag
}

// markOvertaken tells the unfinished multipart uploads to a name that the name has been written or deleted.
func (s *Store) markOvertaken(name string) {
	for _, u := range s.uploads {
		u.overtaken = u.overtaken || u.name == name
	}
}

// Options implements bucket.S3. It returns no settings.
func (c *Client) Options() s3.Options { return s3.Options{} }

// PutObject writes a whole object, if its conditions hold. in.ContentLength must be set.
func (c *Client) PutObject(ctx context.Context, in *s3.PutObjectInput, _ ...option) (*s3.PutObjectOutput, error) {
	data := make([]byte, *in.ContentLength)
	if _, err := io.ReadFull(in.Body, data); err != nil {
		return nil, err
	}
	return &s3.PutObjectOutput{}, c.do(ctx, Request{Verb: Put, Name: *in.Key, Bytes: *in.ContentLength}, func() int {
		c.store.writeCount++
		o := &object{name: *in.Key, data: data, metadata: in.Metadata, writeNumber: c.store.writeCount}
		return c.store.write(o, in.IfMatch, in.IfNoneMatch)
	})
}

// HeadObject returns the size, the ETag and the metadata of an object.
func (c *Client) HeadObject(ctx context.Context, in *s3.HeadObjectInput, _ ...option) (*s3.HeadObjectOutput, error) {
	var out *s3.HeadObjectOutput
	err := c.do(ctx, Request{Verb: Head, Name: *in.Key}, func() int {
		o := c.store.objects[*in.Key]
		if o == nil {
			return http.StatusNotFound
		}
		out = &s3.HeadObjectOutput{ContentLength: &o.size, ETag: &o.etag, Metadata: o.metadata}
		return http.StatusOK
	})
	return out, err
}

// GetObject reads a range of an object. It refuses a request without a range.
func (c *Client) GetObject(ctx context.Context, in *s3.GetObjectInput, _ ...option) (*s3.GetObjectOutput, error) {
	var first, last int64 // The range includes the byte last.
	if _, err := fmt.Sscanf(aws.ToString(in.Range), "bytes=%d-%d", &first, &last); err != nil {
		return nil, err
	}
	out := &s3.GetObjectOutput{}
	return out, c.do(ctx, Request{Verb: Get, Name: *in.Key, Bytes: last + 1 - first}, func() int {
		o := c.store.objects[*in.Key]
		switch {
		case o == nil:
			return http.StatusNotFound
		case in.IfMatch != nil && *in.IfMatch != o.etag:
			return http.StatusPreconditionFailed
		case first >= o.size:
			return http.StatusRequestedRangeNotSatisfiable
		}
		out.Body = io.NopCloser(bytes.NewReader(o.data[first:min(last+1, o.size)]))
		return http.StatusOK
	})
}

// DeleteObject deletes an object. As in S3, a missing object is no error.
func (c *Client) DeleteObject(ctx context.Context, in *s3.DeleteObjectInput, _ ...option) (*s3.DeleteObjectOutput, error) {
	s := c.store
	return &s3.DeleteObjectOutput{}, c.do(ctx, Request{Verb: Delete, Name: *in.Key}, func() int {
		if c.MayNotDelete {
			return http.StatusForbidden
		}
		if at, found := slices.BinarySearch(s.names, *in.Key); found {
			s.names = slices.Delete(s.names, at, at+1)
			delete(s.objects, *in.Key)
			s.markOvertaken(*in.Key)
		}
		return http.StatusOK
	})
}

// ListObjectsV2 returns a page of the names with a prefix. The continuation token is the first name of the next page.
func (c *Client) ListObjectsV2(ctx context.Context, in *s3.ListObjectsV2Input, _ ...option) (*s3.ListObjectsV2Output, error) {
	s, prefix := c.store, aws.ToString(in.Prefix)
	out := &s3.ListObjectsV2Output{}
	return out, c.do(ctx, Request{Verb: List, Name: prefix}, func() int {
		// The first page has no token, and begins at the prefix. A token sorts no earlier than its prefix.
		first, _ := slices.BinarySearch(s.names, max(prefix, aws.ToString(in.ContinuationToken)))
		*out = s3.ListObjectsV2Output{Contents: make([]types.Object, 0, min(pageSize, len(s.names)-first))}
		for _, name := range s.names[first:] {
			if !strings.HasPrefix(name, prefix) {
				break
			}
			o := s.objects[name]
			if len(out.Contents) == pageSize {
				out.IsTruncated = aws.Bool(true)
				out.NextContinuationToken = &o.name
				break
			}
			out.Contents = append(out.Contents, types.Object{Key: &o.name, Size: &o.size, ETag: &o.etag})
		}
		return http.StatusOK
	})
}
