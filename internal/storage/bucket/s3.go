package bucket

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/service/s3"
)

// patience holds the retry limit and the timeouts of a store. tries is how often a request is made, with growing pauses, before
// its error counts. silence is how long a connection may move no bytes before its request fails. completion is how long the store
// may take to complete a multipart upload.
type patience struct {
	tries      int
	silence    time.Duration
	completion time.Duration
}

// s3Store is a bucket of Amazon S3, or of an S3-compatible store. Stores differ in the form in which they accept the condition of a
// conditional write. That form is their dialect, which dialect.go finds out by trying.
type s3Store struct {
	patience
	client           S3             // client is the SDK's client, or that of package simstore.
	bucket           *string        // bucket is the name, as a pointer because the SDK's requests take one.
	doubtfulWrites   atomic.Int32   // doubtfulWrites counts writes in a row whose change of dialect may be due to a passing fault.
	completionClient aws.HTTPClient // completionClient has the timeout patience.completion, for requests that may be answered late.

	dialects sync.Map // the dialect that has last worked for each writeKind
}

// addressingStyleVariable is the environment variable that says how a store other than Amazon's is addressed: with the name of the
// bucket in the "path", or as a "virtual" host.
const addressingStyleVariable = "METRIX_S3_ADDRESSING_STYLE"

// ClusterBucket is the bucket of deploy/k8s/s3. At Amazon, that name is somebody else's, so it needs an endpoint.
const ClusterBucket = "metrix"

// openS3 opens a bucket. Most stores other than Amazon's want the bucket's name in the path and not in the host. They ignore the
// region, though the client needs one, and may not know the checksums that Amazon's clients add to requests. The checksums of
// responses are not validated, since the callers have their own.
func openS3(ctx context.Context, name string, p patience) (*s3Store, error) {
	cfg, err := config.LoadDefaultConfig(ctx, config.WithHTTPClient(clientWith(p.silence)), config.WithRetryMaxAttempts(p.tries),
		config.WithResponseChecksumValidation(aws.ResponseChecksumValidationWhenRequired))
	if err != nil {
		return nil, err
	}
	// keys wraps the SDK's credentials, and renewing its retryer. Together they reload the credentials when the store refuses a request,
	// and then retry it.
	credentials := &keys{provider: cfg.Credentials}
	cfg.Credentials = credentials
	client := s3.NewFromConfig(cfg, func(o *s3.Options) {
		o.DisableLogOutputChecksumValidationSkipped = true
		if retryer, ok := o.Retryer.(aws.RetryerV2); ok {
			o.Retryer = renewing{retryer, credentials}
		}
		// Without an endpoint, the store is Amazon's. The remaining options are for other stores.
		if o.BaseEndpoint == nil {
			return
		}
		o.Region = cmp.Or(o.Region, "us-east-1")
		o.UsePathStyle = !usesVirtualHosts(*o.BaseEndpoint)
		o.HTTPSignerV4 = withoutAcceptEncoding{o.HTTPSignerV4}
		if os.Getenv("AWS_REQUEST_CHECKSUM_CALCULATION") == "" { // The user's own setting prevails.
			o.RequestChecksumCalculation = aws.RequestChecksumCalculationWhenRequired
		}
	})
	if name == ClusterBucket && client.Options().BaseEndpoint == nil {
		return nil, errors.New("s3://metrix is the small object store of a Kubernetes cluster, which metrix job, fetch and data pack reach through kubectl; " +
			"if it is a bucket of another store, name that with AWS_ENDPOINT_URL")
	}
	return &s3Store{patience: p, client: client, bucket: &name, completionClient: withTLSOf(cfg.HTTPClient, clientWith(p.completion))}, nil
}

// withTLSOf gives a client the TLS settings of the one that the SDK has configured, such as the authorities of AWS_CA_BUNDLE.
func withTLSOf(configured aws.HTTPClient, client *awshttp.BuildableClient) *awshttp.BuildableClient {
	c, ok := configured.(*awshttp.BuildableClient)
	if !ok {
		return client
	}
	return client.WithTransportOptions(func(t *http.Transport) { t.TLSClientConfig = c.GetTransport().TLSClientConfig })
}

// withoutAcceptEncoding is a signer that leaves the header Accept-Encoding out of the signature. Proxies change that header, such as
// the one in front of Google Cloud Storage.
type withoutAcceptEncoding struct{ s3.HTTPSignerV4 }

// SignHTTP removes the header while the request is signed, and then puts it back.
func (s withoutAcceptEncoding) SignHTTP(ctx context.Context, credentials aws.Credentials, r *http.Request, payloadHash, service, region string,
	now time.Time, options ...func(*v4.SignerOptions)) error {
	const header = "Accept-Encoding"
	if values, ok := r.Header[header]; ok {
		delete(r.Header, header)
		defer func() { r.Header[header] = values }()
	}
	return s.HTTPSignerV4.SignHTTP(ctx, credentials, r, payloadHash, service, region, now, options...)
}

// HasEndpoint reports whether the user has configured another store than Amazon's for s3://.
func HasEndpoint(ctx context.Context) bool {
	cfg, err := config.LoadDefaultConfig(ctx)
	return err == nil && s3.NewFromConfig(cfg).Options().BaseEndpoint != nil
}

// usesVirtualHosts reports whether a store needs virtual-hosted addressing, with the bucket's name in the host name. Alibaba's does.
func usesVirtualHosts(endpoint string) bool {
	if style := os.Getenv(addressingStyleVariable); style != "" {
		return style == "virtual"
	}
	u, err := url.Parse(endpoint)
	return err == nil && strings.HasSuffix(u.Hostname(), ".aliyuncs.com")
}

// clientWith makes an HTTP client whose connections fail once no bytes have moved for the time silence. A slow store may thus take
// its time, while a store that has fallen silent cannot hold up a run for ever.
func clientWith(silence time.Duration) *awshttp.BuildableClient {
	return awshttp.NewBuildableClient().WithTransportOptions(func(t *http.Transport) {
		// Images are prefetched with up to mostRequestsInFlight requests at a time, far more than the connections that the SDK keeps.
		t.MaxIdleConnsPerHost = 2 * mostRequestsInFlight
		t.MaxIdleConns = t.MaxIdleConnsPerHost
		dial := t.DialContext
		t.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
			c, err := dial(ctx, network, address)
			return &idleTimeoutConn{Conn: c, silence: silence}, err
		}
	})
}

// idleTimeoutConn is a connection that fails when no bytes have moved for the time silence.
type idleTimeoutConn struct {
	net.Conn
	silence    time.Duration
	unanswered atomic.Int64 // bytes written since the last read
}

// Written bytes wait in buffers, from which a slow link drains them unseen. So the silence after a large request may be longer.
const (
	largeRequest    = 64 << 10 // bytes
	silencesToDrain = 3        // the factor by which the timeout is then longer
)

// extend moves the deadline to one timeout from now.
func (c *idleTimeoutConn) extend() {
	silence := c.silence
	if c.unanswered.Load() >= largeRequest {
		silence *= silencesToDrain
	}
	_ = c.SetDeadline(time.Now().Add(silence)) // This fails only if the connection is closed, and then Read and Write fail too.
}

// Read extends the deadline. Once it returns, all that was written counts as answered.
func (c *idleTimeoutConn) Read(b []byte) (int, error) {
	c.extend()
	defer c.unanswered.Store(0)
	return c.Conn.Read(b)
}

// Write extends the deadline, also for a Read that already waits for the answer.
func (c *idleTimeoutConn) Write(b []byte) (int, error) {
	c.unanswered.Add(int64(len(b)))
	c.extend()
	return c.Conn.Write(b)
}

// List implements Store.
func (s *s3Store) List(ctx context.Context, prefix string) (names []string, err error) {
	all, err := s.entries(ctx, prefix)
	for _, o := range all {
		names = append(names, o.Name)
	}
	return names, err
}

// entries lists the objects with a prefix, sorted by name. Their ETags serve as versions. It skips names that end in a slash, which
// web consoles create for empty folders.
func (s *s3Store) entries(ctx context.Context, prefix string) (all []Listed, err error) {
	pages := s3.NewListObjectsV2Paginator(s.client, &s3.ListObjectsV2Input{Bucket: s.bucket, Prefix: &prefix})
	// A truncated page whose token is empty or was seen before would cut the listing short, or repeat it for ever.
	seenTokens := map[string]bool{"": true}
	for pages.HasMorePages() {
		page, err := pages.NextPage(ctx)
		if err != nil {
			return nil, markIfMissing(err)
		}
		next := aws.ToString(page.NextContinuationToken)
		if aws.ToBool(page.IsTruncated) && seenTokens[next] {
			return nil, errors.New("the store gives no next page of a long listing; it must support ListObjectsV2")
		}
		seenTokens[next] = true
		for _, o := range page.Contents {
			if name := aws.ToString(o.Key); !strings.HasSuffix(name, "/") {
				all = append(all, Listed{name, Object{Size: aws.ToInt64(o.Size), Version: aws.ToString(o.ETag)}})
			}
		}
	}
	slices.SortFunc(all, func(a, b Listed) int { return strings.Compare(a.Name, b.Name) }) // Amazon's directory buckets do not sort.
	return all, nil
}

// Look implements Store. It returns the size and the version of an object, without its contents.
func (s *s3Store) Look(ctx context.Context, name string) (Object, error) {
	o, err := s.client.HeadObject(ctx, &s3.HeadObjectInput{Bucket: s.bucket, Key: &name})
	if err != nil {
		return Object{}, markIfMissing(err)
	}
	return Object{Size: aws.ToInt64(o.ContentLength), Version: aws.ToString(o.ETag)}, nil
}

// Read implements Store. It returns length bytes from offset, which the caller must close. Unless version is AnyVersion, it fails
// with ErrChanged if the object has another version.
func (s *s3Store) Read(ctx context.Context, name, version string, offset, length int64) (io.ReadCloser, error) {
	if length == 0 { // HTTP has no empty range.
		return http.NoBody, nil
	}
	byteRange := fmt.Sprintf("bytes=%d-%d", offset, offset+length-1)
	in := &s3.GetObjectInput{Bucket: s.bucket, Key: &name, Range: &byteRange}
	if version != AnyVersion {
		in.IfMatch = &version
	}
	o, err := s.client.GetObject(ctx, in)
	if statusOf(err) == http.StatusPreconditionFailed {
		return nil, ErrChanged
	}
	if err != nil {
		return nil, markIfMissing(err)
	}
	return o.Body, nil
}

// Delete implements Store.
func (s *s3Store) Delete(ctx context.Context, name string) error {
	_, err := s.client.DeleteObject(ctx, &s3.DeleteObjectInput{Bucket: s.bucket, Key: &name})
	return markIfMissing(err)
}

// Close implements Store.
func (s *s3Store) Close() error { return nil }

// markIfMissing makes the error of a missing object match fs.ErrNotExist. It returns any other error, and nil, unchanged.
func markIfMissing(err error) error {
	if statusOf(err) == http.StatusNotFound {
		return errors.Join(fs.ErrNotExist, err)
	}
	return err
}
