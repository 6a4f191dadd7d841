package bucket

import (
	"context"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
)

// S3 is what this package uses of Amazon's client. Package simstore has the other implementation.
type S3 interface {
	s3.ListObjectsV2APIClient
	s3.HeadObjectAPIClient
	GetObject(context.Context, *s3.GetObjectInput, ...func(*s3.Options)) (*s3.GetObjectOutput, error)
	PutObject(context.Context, *s3.PutObjectInput, ...func(*s3.Options)) (*s3.PutObjectOutput, error)
	DeleteObject(context.Context, *s3.DeleteObjectInput, ...func(*s3.Options)) (*s3.DeleteObjectOutput, error)
	CreateMultipartUpload(context.Context, *s3.CreateMultipartUploadInput, ...func(*s3.Options)) (*s3.CreateMultipartUploadOutput, error)
	UploadPart(context.Context, *s3.UploadPartInput, ...func(*s3.Options)) (*s3.UploadPartOutput, error)
	CompleteMultipartUpload(context.Context, *s3.CompleteMultipartUploadInput, ...func(*s3.Options)) (*s3.CompleteMultipartUploadOutput, error)
	AbortMultipartUpload(context.Context, *s3.AbortMultipartUploadInput, ...func(*s3.Options)) (*s3.AbortMultipartUploadOutput, error)
	Options() s3.Options
}

// These are the retry limit and the timeouts of a client. Tries is how often a request is made before its error counts. Silence is
// how long a connection may move no bytes. completion is how long the store may take to complete a multipart upload.
const (
	Tries      = 5
	Silence    = 15 * time.Second
	completion = 15 * time.Minute
)

// clients holds the S3 clients that are shared by the folders opened with one context.
type clients struct {
	injected S3 // injected, if not nil, serves every address.

	mu     sync.Mutex
	opened map[string]*s3Store // opened has the store of each bucket, by name.
}

type clientsKey struct{}

// ShareClients returns a context whose folders of one S3 bucket share their connections and credentials.
func ShareClients(ctx context.Context) context.Context {
	if ctx.Value(clientsKey{}) != nil {
		return ctx
	}
	return WithClient(ctx, nil)
}

// WithClient returns a context with which Open uses the given client, for addresses of any scheme.
func WithClient(ctx context.Context, client S3) context.Context {
	return context.WithValue(ctx, clientsKey{}, &clients{injected: client, opened: map[string]*s3Store{}})
}

func clientsOf(ctx context.Context) *clients {
	return ShareClients(ctx).Value(clientsKey{}).(*clients)
}

func (c *clients) open(ctx context.Context, bucket string) (*s3Store, error) {
	p := patience{tries: Tries, silence: Silence, completion: completion}
	if c.injected != nil {
		return &s3Store{patience: p, client: c.injected, bucket: &bucket}, nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	var err error
	if c.opened[bucket] == nil {
		c.opened[bucket], err = openS3(ctx, bucket, p)
	}
	return c.opened[bucket], err
}
