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
	minPartBytes    = 8 << 20 // bytes of a part; a larger object is uploaded in parts
	mostParts       = 9000    // parts grow if there would be more
	concurrentParts = 5       // parts that are uploaded concurrently
)

// tokenMetadataKey is the key of the user metadata that has the token of the upload that wrote the object. The token is random, and
// made here. It is not the upload ID, which the store gives to a multipart upload.
const tokenMetadataKey = "upload"

// upload is an object on its way to the store.
type upload struct {
	name     string // the object's key in the bucket
	content  io.ReaderAt
	size     int64
	metadata map[string]string // the object's user metadata
	inParts  bool              // inParts says that the upload is a multipart one.

	priorVersion string // the version (ETag) that the object had before; "" if there was no object
	conditional  bool   // conditional says that the object must still have priorVersion (conditional.go).
}

// newUpload returns an unconditional upload with a new token.
func newUpload(name string, content io.ReaderAt, size int64) *upload {
	return &upload{name: name, content: content, size: size, metadata: map[string]string{tokenMetadataKey: rand.Text()}, inParts: size > minPartBytes}
}

// hasWritten reports whether this upload has written the object: it has the upload's size and token.
func (u *upload) hasWritten(o *s3.HeadObjectOutput) bool {
	return aws.ToInt64(o.ContentLength) == u.size && o.Metadata[tokenMetadataKey] == u.metadata[tokenMetadataKey]
}

const contentType = "application/octet-stream"

// Write implements Store.
func (s *s3Store) Write(ctx context.Context, name string, content io.ReaderAt, size int64) error {
	u := newUpload(name, content, size)
	// The present version is noted, so that complete can recognise the object of another upload.
	if u.inParts {
		before, err := s.head(ctx, name) // before is never nil. It is empty after an error, or if there is no object.
		if err != nil && !refused(err) { // The upload explains a refusal better.
			return err
		}
		u.priorVersion = aws.ToString(before.ETag)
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
	parts, err := s.sendParts(ctx, u.name, created.UploadId, u.content, u.size)
	if err == nil {
		err = s.complete(ctx, u, created.UploadId, parts, c)
	}
	if err != nil { // Abort the upload, since leftover parts cost money.
		// The abort is sent even if ctx has ended. s.silence is how long any connection may be idle.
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

// sendParts uploads all parts of a multipart upload, and returns the list of them that complete needs.
func (s *s3Store) sendParts(ctx context.Context, name string, uploadID *string, content io.ReaderAt, size int64) ([]types.CompletedPart, error) {
	partBytes := max(minPartBytes, (size+mostParts-1)/mostParts) // of each part but the last
	parts := make([]types.CompletedPart, (size+partBytes-1)/partBytes)
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(concurrentParts)
	for i := range parts {
		g.Go(func() error {
			offset := int64(i) * partBytes
			n := min(partBytes, size-offset)
			number := aws.Int32(int32(i + 1)) // Parts are numbered from 1.
			sent, err := s.client.UploadPart(ctx, &s3.UploadPartInput{
				Bucket: s.bucket, Key: &name, UploadId: uploadID, PartNumber: number, ContentLength: &n, Body: io.NewSectionReader(content, offset, n),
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
// has succeeded. So only the object itself counts, with the token of this upload in its metadata.
//
// Of two uploads to one name, Amazon keeps the one that began last. So the object of another upload ends the wait too. For an
// unconditional upload that is a success, as if it had been written and then overwritten.
func (s *s3Store) complete(ctx context.Context, u *upload, uploadID *string, parts []types.CompletedPart, c condition) error {
	ctx, cancel := context.WithTimeout(ctx, s.completion) // This limits all attempts together.
	defer cancel()
	in := &s3.CompleteMultipartUploadInput{
		Bucket: s.bucket, Key: &u.name, UploadId: uploadID, MultipartUpload: &types.CompletedMultipartUpload{Parts: parts},
		IfMatch: c.ifMatch, IfNoneMatch: c.ifNoneMatch,
	}
	for pause := 100 * time.Millisecond; ; pause = min(2*pause, 10*time.Second) {
		// s.completionClient is an HTTP client that waits long for a response. The SDK must not retry, since this loop does.
		_, completeErr := s.client.CompleteMultipartUpload(ctx, in, func(opt *s3.Options) { opt.HTTPClient, opt.Retryer = s.completionClient, aws.NopRetryer{} })
		object, headErr := s.head(ctx, u.name) // object is empty if there is none, or if the request fails.
		_, hasToken := object.Metadata[tokenMetadataKey]
		hasNewVersion := object.ETag != nil && *object.ETag != u.priorVersion
		// A store answers NoSuchKey if the object that a condition names is gone.
		conditionLacksObject := c != condition{} && codeOf(completeErr) == "NoSuchKey"
		// The first case that holds decides: what the object shows counts for more than what the request has answered.
		switch {
		case u.hasWritten(object):
			return nil
		// Not all stores keep user metadata. There, a successful request and the right size must do.
		case completeErr == nil && !hasToken && aws.ToInt64(object.ContentLength) == u.size:
			return nil
		// Another writer has overtaken a conditional upload.
		case u.conditional && headErr == nil && aws.ToString(object.ETag) != u.priorVersion:
			return ErrChanged
		// This upload has ended, and another one has won.
		case hasNewVersion && (completeErr == nil || statusOf(completeErr) == http.StatusNotFound):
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

// refused reports whether an error is a permanent refusal, which no retry would change: a certificate that is not
// trusted, or an error status other than 404 and the transient ones, such as throttling. It is false for nil.
func refused(err error) bool {
	code := statusOf(err)
	return untrusted(err) || code >= 400 && code != http.StatusNotFound && !transient(code)
}
