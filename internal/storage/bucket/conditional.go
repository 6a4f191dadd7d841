package bucket

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"io"
	"io/fs"
	"net/http"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
)

// ErrChanged is in the error of a conditional write whose object has another version.
var ErrChanged = errors.New("another process has written or deleted it meanwhile")

// Absent is the version of an object that does not exist.
const Absent = ""

// PutIf is PutFrom, provided that the object still has a version, which may be Absent. Otherwise the error is an ErrChanged.
//
// Only a store with conditional writes compares and writes in one step. In others, a write that comes in between is overwritten.
func (f *Folder) PutIf(ctx context.Context, name string, content io.ReaderAt, size int64, version string) error {
	now, err := f.Look(ctx, name)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if now.Version != version {
		return f.explain("write", name, ErrChanged)
	}
	content = observed(ctx, content)
	store, isS3 := f.store.(*s3Store)
	if !isS3 {
		return f.PutFrom(ctx, name, content, size)
	}
	u := newUpload(f.prefix+name, content, size)
	u.replaces = version
	u.conditional = true
	return f.explain("write", name, store.write(ctx, u))
}

// WriteIf is PutIf of bytes.
func (f *Folder) WriteIf(ctx context.Context, name string, content []byte, version string) error {
	return f.PutIf(ctx, name, bytes.NewReader(content), int64(len(content)), version)
}

// ProbePrefix begins the name of the object that HasConditionalWrites writes and deletes.
const ProbePrefix = ".probe-"

// HasConditionalWrites reports whether the store is seen to enforce both conditions of PutIf. Many accept and ignore them.
func (f *Folder) HasConditionalWrites(ctx context.Context) bool {
	store, isS3 := f.store.(*s3Store)
	name := ProbePrefix + rand.Text()
	if !isS3 || f.WriteSmall(ctx, name, nil) != nil {
		return false
	}
	defer f.Delete(ctx, name) //nolint:errcheck // an empty, hidden object does no harm
	u := newUpload(f.prefix+name, strings.NewReader(""), 0)
	for _, version := range []string{Absent, `"0123456789abcdef0123456789abcdef"`} {
		if statusOf(store.put(ctx, u, conditionOf(version))) != http.StatusPreconditionFailed {
			return false
		}
	}
	return true
}

// condition has the headers of a conditional write. The zero condition always holds.
type condition struct{ ifMatch, ifNoneMatch *string }

func conditionOf(version string) condition {
	if version == Absent {
		return condition{ifNoneMatch: aws.String("*")}
	}
	return condition{ifMatch: &version}
}

// conditionally sends the request that makes an upload the object, with its condition in a form that the store takes.
func (s *s3Store) conditionally(ctx context.Context, u *upload, request func(condition) error) (err error) {
	if !u.conditional {
		return request(condition{})
	}
	version := u.replaces
	for range s.tries {
		err = request(conditionOf(version))
		switch statusOf(err) {
		case http.StatusNotImplemented, http.StatusBadRequest:
			if !rejectsConditions(err) {
				return err
			}
			return request(condition{})
		case http.StatusPreconditionFailed:
			version = strings.Trim(version, `"`) // Some stores compare ETags without their quotes.
		case http.StatusConflict, http.StatusNotFound: // Another request has interfered, or has deleted the object.
		default:
			return err
		}
		o, failure := s.head(ctx, u.name)
		switch {
		case failure != nil:
			return failure
		case u.made(o): // The client has repeated a request whose answer was lost.
			return nil
		case aws.ToString(o.ETag) != u.replaces:
			return ErrChanged
		}
	}
	return err
}

// rejectsConditions reports whether a store says that it does not know a header.
func rejectsConditions(err error) bool {
	var answer interface{ ErrorCode() string }
	if errors.As(err, &answer) {
		switch answer.ErrorCode() {
		case "NotImplemented", "InvalidArgument", "InvalidRequest":
			return true
		}
	}
	return statusOf(err) == http.StatusNotImplemented
}

// head describes an object. All fields are zero if it is absent, or if there is an error.
func (s *s3Store) head(ctx context.Context, name string) (*s3.HeadObjectOutput, error) {
	o, err := s.client.HeadObject(ctx, &s3.HeadObjectInput{Bucket: s.bucket, Key: &name})
	switch {
	case statusOf(err) == http.StatusNotFound:
		return &s3.HeadObjectOutput{}, nil
	case err != nil:
		return &s3.HeadObjectOutput{}, err
	}
	return o, nil
}
