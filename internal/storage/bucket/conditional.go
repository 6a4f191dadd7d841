package bucket

import (
	"bytes"
	"context"
	"errors"
	"io"
	"io/fs"
	"net/http"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
)

// ErrChanged matches the error of a read or a conditional write whose object does not have the expected version.
var ErrChanged = errors.New("another process has written or deleted it meanwhile")

// Absent is the version of an object that does not exist.
const Absent = ""

// PutIf is like PutFrom, but writes only if the object still has the given version, which may be Absent. Otherwise the error is
// an ErrChanged.
//
// Only a store with conditional writes compares and writes atomically. In other stores, a write between the two is overwritten.
func (f *Folder) PutIf(ctx context.Context, name string, content io.ReaderAt, size int64, version string) error {
	// Every store gets this comparison. Only S3 then repeats it atomically with the write.
	now, err := f.Look(ctx, name)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if now.Version != version { // Look gives a missing object the version Absent.
		return f.explain("write", name, ErrChanged)
	}
	content = withProgress(ctx, content) // Reads of the content now report the progress of the upload, if ctx asks for that.
	store, isS3 := f.store.(*s3Store)
	if !isS3 {
		return f.PutFrom(ctx, name, content, size)
	}
	// explain words an error for the user, and leaves nil as it is.
	return f.explain("write", name, store.writeIf(ctx, newUpload(f.prefix+name, content, size), version))
}

// WriteIf is like PutIf for a byte slice.
func (f *Folder) WriteIf(ctx context.Context, name string, content []byte, version string) error {
	return f.PutIf(ctx, name, bytes.NewReader(content), int64(len(content)), version)
}

// writeIf uploads an object if its current version, which in S3 is its ETag, is the given one.
//
// Stores differ in the dialect that they accept, which is the form of the condition: an ETag with quotes, one without, or no condition
// at all (dialect.go). If the store refuses although the version matches, writeIf finds out its dialect and tries again. Each try is a
// whole upload, since Amazon never completes a multipart upload that it has answered with 409 (Conflict). s.tries is the most tries.
func (s *s3Store) writeIf(ctx context.Context, u *upload, version string) (err error) {
	u.priorVersion = version
	u.conditional = true
	// The first try uses the dialect that last worked for this kind of write: creating or replacing, in one request or in parts.
	tried := s.dialectOf(u.kind())
	// If the refusal may have been a transient fault, keepDialect keeps the new dialect only after several such writes in a row.
	maybeTransient := false
	for try := range s.tries {
		var unexplained bool
		unexplained, err = s.tryCondition(ctx, u, tried)
		if err == nil {
			s.keepDialect(u.kind(), tried, maybeTransient)
			return nil
		}
		if !unexplained { // The error is not about the form of the condition.
			return err
		}
		if rejectsConditions(err) { // The store does not know the header.
			tried = noConditions
			continue
		}
		if statusOf(err) == http.StatusConflict && try == 0 { // Another request has interfered, so the same dialect gets a second try.
			continue
		}
		maybeTransient = transient(statusOf(err)) // transient reports whether an HTTP status is worth a retry.
		// findDialect tries the dialects on a probe, a tiny object in the same folder that no other process writes.
		foundDialect, probeErr := s.findDialect(ctx, u)
		if errors.Is(probeErr, ErrChanged) || errors.Is(probeErr, fs.ErrNotExist) {
			continue // A task that tidies the folder has deleted the probe, so nothing is learned and the dialect stays.
		}
		if probeErr != nil {
			return probeErr
		}
		tried = foundDialect
	}
	return err
}

// tryCondition sends a conditional upload once. Its error is unexplained if the store has refused a condition that seems to hold.
func (s *s3Store) tryCondition(ctx context.Context, u *upload, d dialect) (unexplained bool, err error) {
	// condition gives the headers that, in this dialect, require the object to have the version u.priorVersion.
	err = s.write(ctx, u, d.condition(u.priorVersion))
	status := statusOf(err)
	// Without an error status, from a busy store, or without a condition, the outcome says nothing about the dialect. Status 500 is not
	// taken to mean busy, so it is examined like a refusal.
	noErrorStatus := status < http.StatusMultipleChoices // The status is 0 after a success, and if there was no response.
	busy := transient(status) && status != http.StatusInternalServerError
	if noErrorStatus || busy || d == noConditions {
		return false, err
	}
	// The store has refused the write. The object's present state tells whether this upload has arrived all the same, whether
	// another writer has changed the object, or whether the condition holds and the refusal is unexplained.
	current, headErr := s.head(ctx, u.name)
	switch {
	case refused(headErr): // The store refuses this request too. The error of the write says more, since its response has a body.
		return false, err
	case headErr != nil:
		return false, headErr
	case u.hasWritten(current): // The object is this upload's. The client has repeated a request whose answer was lost.
		return false, nil
	case aws.ToString(current.ETag) != u.priorVersion:
		return false, ErrChanged
	}
	return true, err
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
