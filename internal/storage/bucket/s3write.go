package bucket

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net/http"
	"net/url"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"golang.org/x/sync/errgroup"
)

// The parts in which large files are sent: a store takes at most 10 000.
const (
	leastPart = 8 << 20
	mostParts = 9000
	sending   = 5 // at a time
)

// The names of what is noted with an object.
const (
	ownerKey  = "owner"
	uploadKey = "upload" // which upload wrote it
)

// Write implements Store.
func (s *s3Store) Write(ctx context.Context, name string, content io.ReaderAt, size int64, owner string) error {
	notes := map[string]string{}
	if owner != "" {
		notes[ownerKey] = url.PathEscape(owner)
	}
	kind := aws.String("application/octet-stream")
	if size <= leastPart {
		_, err := s.client.PutObject(ctx, &s3.PutObjectInput{
			Bucket: s.bucket, Key: &name, ContentType: kind, Metadata: notes, ContentLength: &size, Body: io.NewSectionReader(content, 0, size),
		})
		return err
	}
	notes[uploadKey] = time.Now().UTC().Format(time.RFC3339Nano)
	begun, err := s.client.CreateMultipartUpload(ctx, &s3.CreateMultipartUploadInput{
		Bucket: s.bucket, Key: &name, ContentType: kind, Metadata: notes, ChecksumAlgorithm: s.partChecksum(),
	})
	if err != nil {
		return err
	}
	parts, err := s.send(ctx, name, begun.UploadId, content, size)
	if err == nil {
		err = s.complete(ctx, &s3.CompleteMultipartUploadInput{
			Bucket: s.bucket, Key: &name, UploadId: begun.UploadId, MultipartUpload: &types.CompletedMultipartUpload{Parts: parts},
		}, notes[uploadKey], size)
	}
	if err != nil { // parts that stay are paid for
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), s.silence)
		defer cancel()
		_, _ = s.client.AbortMultipartUpload(ctx, &s3.AbortMultipartUploadInput{Bucket: s.bucket, Key: &name, UploadId: begun.UploadId})
	}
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

// send sends the parts of an upload.
func (s *s3Store) send(ctx context.Context, name string, upload *string, content io.ReaderAt, size int64) ([]types.CompletedPart, error) {
	length := max(leastPart, (size+mostParts-1)/mostParts)
	parts := make([]types.CompletedPart, (size+length-1)/length)
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(sending)
	for i := range parts {
		g.Go(func() error {
			at := int64(i) * length
			n := min(length, size-at)
			number := aws.Int32(int32(i + 1))
			sent, err := s.client.UploadPart(ctx, &s3.UploadPartInput{
				Bucket: s.bucket, Key: &name, UploadId: upload, PartNumber: number, ContentLength: &n, Body: io.NewSectionReader(content, at, n),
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

// complete has the store put the parts of an upload together. That can take minutes in which it says nothing, a connection may
// break meanwhile, and who asks again is told by some that it is done when it is not, and by others that there is no such upload
// when it is. So only the object itself counts, with the note of this upload.
func (s *s3Store) complete(ctx context.Context, in *s3.CompleteMultipartUploadInput, upload string, size int64) error {
	ctx, cancel := context.WithTimeout(ctx, s.completion)
	defer cancel()
	for pause := 100 * time.Millisecond; ; pause = min(2*pause, 10*time.Second) {
		_, failure := s.client.CompleteMultipartUpload(ctx, in, func(o *s3.Options) { o.HTTPClient, o.Retryer = s.slow, aws.NopRetryer{} })
		o, err := s.client.HeadObject(ctx, &s3.HeadObjectInput{Bucket: in.Bucket, Key: in.Key})
		if err == nil && aws.ToInt64(o.ContentLength) == size {
			if by, noted := o.Metadata[uploadKey]; by == upload || !noted && failure == nil { // not all stores keep notes
				return nil
			}
		}
		if refused(failure) || refused(err) {
			return cmp.Or(failure, err)
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return errors.Join(failure, err, ctx.Err())
		}
	}
}

// refused reports whether a store will not complete an upload, however often it is asked.
func refused(err error) bool {
	code := statusOf(err)
	return untrusted(err) || code >= 400 && code != http.StatusNotFound && !transient(code)
}
