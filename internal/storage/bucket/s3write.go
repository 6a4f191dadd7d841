package bucket

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"io"
	"net/http"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"golang.org/x/sync/errgroup"

	"github.com/metrixml/metrix/internal/clock"
)

// These constants size the parts of a multipart upload. A store accepts at most 10 000 parts.
const (
	leastPart       = 8 << 20
	mostParts       = 9000
	concurrentParts = 5 // parts that are uploaded concurrently
)

// uploadKey is the key of the user metadata that has the random ID of the upload that wrote the object.
const uploadKey = "upload"

// upload is an object on its way to the store.
type upload struct {
	name     string
	content  io.ReaderAt
	size     int64
	metadata map[string]string // the object's user metadata
	inParts  bool              // inParts says that the upload is a multipart one.

	replaces    string // the version (ETag) that the object had before; "" if there was no object
	conditional bool   // conditional says that the object must still have the version replaces.
}

func newUpload(name string, content io.ReaderAt, size int64) *upload {
	return &upload{name: name, content: content, size: size, metadata: map[string]string{uploadKey: rand.Text()}, inParts: size > leastPart}
}

// hasWritten reports whether this upload has written the object.
func (u *upload) hasWritten(o *s3.HeadObjectOutput) bool {
	return aws.ToInt64(o.ContentLength) == u.size && o.Metadata[uploadKey] == u.metadata[uploadKey]
}

const contentType = "application/octet-stream"

// Write implements Store.
func (s *s3Store) Write(ctx context.Context, name string, content io.ReaderAt, size int64) error {
	u := newUpload(name, content, size)
	// The present version is noted, so that complete can recognise the object of another upload.
	if u.inParts {
		before, err := s.head(ctx, name)
		if err != nil && !refused(err) { // The upload explains a refusal better.
			return err
		}
		u.replaces = aws.ToString(before.ETag)
	}
	return s.write(ctx, u, condition{})
}

// write sends an upload, in one request or in parts. c has the headers of a conditional write, or is zero.
func (s *s3Store) write(ctx context.Context, u *upload, c condition) error {
	if !u.inParts {
		return s.put(ctx, u, c)
	}
	created, err := s.client.CreateMultipartUpload(ctx, &s3.CreateMultipartUploadInput{
		Bucket: s.bucket, Key: &u.name, ContentType: aws.String(contentType), Metadata: u.metadata, ChecksumAlgorithm: s.partChecksum(),
	})
	if err != nil {
		return err
	}
	parts, err := s.send(ctx, u.name, created.UploadId, u.content, u.size)
	if err == nil {
		err = s.complete(ctx, u, created.UploadId, parts, c)
	}
	if err != nil { // Abort the upload, since leftover parts cost money.
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), s.silence)
		defer cancel()
		_, _ = s.client.AbortMultipartUpload(ctx, &s3.AbortMultipartUploadInput{Bucket: s.bucket, Key: &u.name, UploadId: created.UploadId})
	}
	return err
}

// put sends an upload in one request.
func (s *s3Store) put(ctx context.Context, u *upload, c condition) error {
	_, err := s.client.PutObject(ctx, &s3.PutObjectInput{
		Bucket: s.bucket, Key: &u.name, ContentType: aws.String(contentType), Metadata: u.metadata,
		ContentLength: &u.size, Body: io.NewSectionReader(u.content, 0, u.size),
		IfMatch: c.ifMatch, IfNoneMatch: c.ifNoneMatch,
	})
	return err
}

// partChecksum is the checksum of an upload's parts, or empty if the client sends none. Amazon requires the creation of an upload,
// its parts and its completion to agree on it.
func (s *s3Store) partChecksum() types.ChecksumAlgorithm {
	if s.client.Options().RequestChecksumCalculation == aws.RequestChecksumCalculationWhenRequired {
		return ""
	}
	return types.ChecksumAlgorithmCrc32
}

// send sends the parts of the upload to which the store has given the ID id.
func (s *s3Store) send(ctx context.Context, name string, id *string, content io.ReaderAt, size int64) ([]types.CompletedPart, error) {
	length := max(leastPart, (size+mostParts-1)/mostParts) // of each part but the last
	parts := make([]types.CompletedPart, (size+length-1)/length)
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(concurrentParts)
	for i := range parts {
		g.Go(func() error {
			at := int64(i) * length
			n := min(length, size-at)
			number := aws.Int32(int32(i + 1))
			sent, err := s.client.UploadPart(ctx, &s3.UploadPartInput{
				Bucket: s.bucket, Key: &name, UploadId: id, PartNumber: number, ContentLength: &n, Body: io.NewSectionReader(content, at, n),
				ChecksumAlgorithm: s.partChecksum(),
			})
			if err != nil {
				return err
			}
			parts[i] = types.CompletedPart{PartNumber: number, ETag: sent.ETag}
			if s.partChecksum() != "" { // Amazon also answers with checksums that it was not asked for
				parts[i].ChecksumCRC32 = sent.ChecksumCRC32
			}
			return nil
		})
	}
	return parts, g.Wait()
}

// complete asks the store to assemble the parts of an upload. That can take minutes without a response, and the connection may
// break meanwhile. On a retry, some stores report success too early, and others report that there is no such upload although it
// has succeeded. So only the object itself counts, with the ID of this upload in its metadata. That is the random one under
// uploadKey, and not id, which is the store's.
//
// Of two uploads to one name, Amazon keeps the one that began last. So the object of another upload ends the wait too.
func (s *s3Store) complete(ctx context.Context, u *upload, id *string, parts []types.CompletedPart, c condition) error {
	ctx, cancel := context.WithTimeout(ctx, s.completion)
	defer cancel()
	in := &s3.CompleteMultipartUploadInput{
		Bucket: s.bucket, Key: &u.name, UploadId: id, MultipartUpload: &types.CompletedMultipartUpload{Parts: parts},
		IfMatch: c.ifMatch, IfNoneMatch: c.ifNoneMatch,
	}
	for pause := 100 * time.Millisecond; ; pause = min(2*pause, 10*time.Second) {
		// s.slow is an HTTP client that waits long for a response. The SDK must not retry, since this loop does.
		_, completeErr := s.client.CompleteMultipartUpload(ctx, in, func(o *s3.Options) { o.HTTPClient, o.Retryer = s.slow, aws.NopRetryer{} })
		o, headErr := s.head(ctx, u.name) // o is empty if there is no object.
		_, hasUploadID := o.Metadata[uploadKey]
		replaced := o.ETag != nil && *o.ETag != u.replaces
		// A store answers NoSuchKey if the object that a condition names is gone.
		conditionLacksObject := c != condition{} && codeOf(completeErr) == "NoSuchKey"
		// The first case that holds decides: what the object shows counts for more than what the request has answered.
		switch {
		case u.hasWritten(o):
			return nil
		// Not all stores keep user metadata. There, a successful request and the right size must do.
		case completeErr == nil && !hasUploadID && aws.ToInt64(o.ContentLength) == u.size:
			return nil
		// Another writer has overtaken a conditional upload.
		case u.conditional && headErr == nil && aws.ToString(o.ETag) != u.replaces:
			return ErrChanged
		// This upload has ended, and another one has won.
		case replaced && (completeErr == nil || statusOf(completeErr) == http.StatusNotFound):
			return nil
		// The store refuses for good. After any other outcome, the request is repeated.
		case refused(completeErr), refused(headErr), conditionLacksObject:
			return cmp.Or(completeErr, headErr)
		}
		if clock.Sleep(ctx, pause) != nil {
			return errors.Join(completeErr, headErr, ctx.Err())
		}
	}
}

// refused reports whether an error is a permanent refusal, which no retry would change.
func refused(err error) bool {
	code := statusOf(err)
	return untrusted(err) || code >= 400 && code != http.StatusNotFound && !transient(code)
}
