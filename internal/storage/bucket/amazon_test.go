package bucket

import (
	"bufio"
	"bytes"
	"context"
	"encoding/base64"
	"encoding/binary"
	"encoding/xml"
	"fmt"
	"hash/crc32"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws/retry"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// amazon has the rules of Amazon S3 for the checksums of a multipart upload: a part may always carry one, and the completion must
// list them if, and only if, the creation has declared an algorithm. All parts but the last have at least 5 MiB.
type amazon struct {
	t      *testing.T
	mu     sync.Mutex
	upload http.Header
	parts  map[string][]byte
	object []byte
	spoil  func(w http.ResponseWriter, r *http.Request) (answered bool)
}

func crc(b []byte) string {
	return base64.StdEncoding.EncodeToString(binary.BigEndian.AppendUint32(nil, crc32.ChecksumIEEE(b)))
}

// payload reads a body and its checksum. Over TLS, the SDK sends it in chunks, with the checksum as a trailer.
func (a *amazon) payload(r *http.Request) (body []byte, sum string) {
	if r.Header.Get("Content-Encoding") != "aws-chunked" {
		body, _ = io.ReadAll(r.Body)
		return body, r.Header.Get("X-Amz-Checksum-Crc32")
	}
	in := bufio.NewReader(r.Body)
	for {
		line, _ := in.ReadString('\n')
		size, _ := strconv.ParseInt(strings.TrimSpace(line), 16, 64)
		if size == 0 {
			trailer, _ := io.ReadAll(in)
			return body, strings.TrimPrefix(strings.TrimSpace(string(trailer)), "x-amz-checksum-crc32:")
		}
		chunk := make([]byte, size+2)
		_, _ = io.ReadFull(in, chunk)
		body = append(body, chunk[:size]...)
	}
}

func (a *amazon) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	assert.Equal(a.t, "bucket.s3.eu-west-1.amazonaws.com", r.Host)
	body, sum := a.payload(r)
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.spoil != nil && a.spoil(w, r) {
		return
	}
	declared := a.upload.Get("X-Amz-Checksum-Algorithm") == "CRC32"
	switch q := r.URL.Query(); {
	case q.Has("uploads"):
		a.upload, a.parts = r.Header, map[string][]byte{}
		_, _ = fmt.Fprint(w, `<InitiateMultipartUploadResult><UploadId>1</UploadId></InitiateMultipartUploadResult>`)
	case r.Method == http.MethodPut && (declared || sum != "") && sum != crc(body):
		mistake("BadDigest", http.StatusBadRequest)(w)
	case r.Method == http.MethodPut:
		a.parts[q.Get("partNumber")] = body
		w.Header().Set("X-Amz-Checksum-Crc32", crc(body))
	case r.Method == http.MethodPost:
		var list struct {
			Part []struct{ PartNumber, ChecksumCRC32 string }
		}
		assert.NoError(a.t, xml.Unmarshal(body, &list))
		var whole []byte
		for i, p := range list.Part {
			if i < len(list.Part)-1 && len(a.parts[p.PartNumber]) < 5<<20 {
				mistake("EntityTooSmall", http.StatusBadRequest)(w)
				return
			}
			if part := a.parts[p.PartNumber]; declared && p.ChecksumCRC32 != crc(part) || !declared && p.ChecksumCRC32 != "" {
				mistake("InvalidPart", http.StatusBadRequest)(w)
				return
			}
			whole = append(whole, a.parts[p.PartNumber]...)
		}
		a.object, a.parts = whole, nil
		_, _ = fmt.Fprint(w, `<CompleteMultipartUploadResult></CompleteMultipartUploadResult>`)
	case r.Method == http.MethodDelete && q.Has("uploadId"):
		a.parts = nil
	case r.Method == http.MethodDelete:
		a.object = nil
	case a.object != nil:
		w.Header().Set("X-Amz-Meta-Upload", a.upload.Get("X-Amz-Meta-Upload"))
		w.Header().Set("ETag", strconv.Quote(crc(a.object)))
		http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(a.object))
	default:
		w.WriteHeader(http.StatusNotFound)
	}
}

// open returns a folder whose client has no endpoint, so it is configured as for Amazon. Only its connections go elsewhere: to the test server.
func (a *amazon) open(calculation string) *Folder {
	t := a.t
	for variable, value := range map[string]string{
		"AWS_ENDPOINT_URL": "", "AWS_REGION": "eu-west-1", "AWS_ACCESS_KEY_ID": "key",
		"AWS_SECRET_ACCESS_KEY": "secret", "AWS_REQUEST_CHECKSUM_CALCULATION": calculation,
	} {
		t.Setenv(variable, value)
	}
	server := httptest.NewTLSServer(a)
	t.Cleanup(server.Close)
	transport := server.Client().Transport.(*http.Transport)
	transport.TLSClientConfig.ServerName = "example.com" // the name in the server's certificate
	transport.DialContext = func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, server.Listener.Addr().String())
	}
	store, err := openS3(t.Context(), "bucket", patience{tries: 3, silence: time.Minute, completion: time.Minute})
	require.NoError(t, err)
	store.client, store.completionClient = s3.New(store.client.Options(), func(o *s3.Options) {
		o.HTTPClient, o.Retryer = server.Client(), retry.AddWithMaxBackoffDelay(o.Retryer, time.Microsecond)
	}), server.Client()
	return &Folder{"s3://bucket", "", store}
}

func TestMultipartUploadsFollowAmazonsChecksumRules(t *testing.T) {
	content := bytes.Repeat([]byte("0123456789abcdef"), minPartBytes/16+1)
	for _, calculation := range []string{"", "when_required"} {
		a := &amazon{t: t}
		store := a.open(calculation).store
		require.NoError(t, store.Write(t.Context(), "pack", bytes.NewReader(content), int64(len(content))))
		require.True(t, bytes.Equal(content, a.object))
		require.Equal(t, calculation == "", a.upload.Get("X-Amz-Checksum-Algorithm") == "CRC32")
	}
}

// Google Cloud Storage checks the signature after a proxy has changed that header.
func TestAcceptEncodingIsSentButNotSigned(t *testing.T) {
	s := &shop{t: t}
	_, _ = s.open(t, patience{tries: 1, silence: time.Minute}).Read(t.Context(), "log", "", 0, 3)
	require.Len(t, s.seen, 1)
	require.Equal(t, "identity", s.seen[0].Get("Accept-Encoding"))
	require.Contains(t, s.seen[0].Get("Authorization"), "SignedHeaders=")
	require.NotContains(t, s.seen[0].Get("Authorization"), "accept-encoding")
}
