package simstore

import (
	"context"
	"fmt"
	"io"
	"net/http"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
)

// The limits of a multipart upload, at Amazon and at Google.
const (
	leastPart = 5 << 20 // bytes; the last part may be smaller
	mostParts = 10_000
)

// upload is a multipart upload that is neither completed nor aborted.
type upload struct {
	object
	parts map[int32][]byte
}

func (c *Client) CreateMultipartUpload(ctx context.Context, in *s3.CreateMultipartUploadInput, _ ...option) (*s3.CreateMultipartUploadOutput, error) {
	s := c.store
	out := &s3.CreateMultipartUploadOutput{}
	return out, c.do(ctx, Request{Verb: Begin, Name: *in.Key}, func() int {
		s.writeCount++
		out.UploadId = aws.String(fmt.Sprint(s.writeCount))
		s.uploads[*out.UploadId] = &upload{object{name: *in.Key, metadata: in.Metadata, writeNumber: s.writeCount}, map[int32][]byte{}}
		return http.StatusOK
	})
}

func (c *Client) UploadPart(ctx context.Context, in *s3.UploadPartInput, _ ...option) (*s3.UploadPartOutput, error) {
	data := make([]byte, *in.ContentLength)
	if _, err := io.ReadFull(in.Body, data); err != nil {
		return nil, err
	}
	return &s3.UploadPartOutput{}, c.do(ctx, Request{Verb: Part, Name: *in.Key, Bytes: *in.ContentLength}, func() int {
		u := c.store.uploads[*in.UploadId]
		switch {
		case u == nil:
			return http.StatusNotFound
		case *in.PartNumber < 1 || *in.PartNumber > mostParts:
			return http.StatusBadRequest
		}
		u.parts[*in.PartNumber] = data
		return http.StatusOK
	})
}

func (c *Client) CompleteMultipartUpload(ctx context.Context, in *s3.CompleteMultipartUploadInput, _ ...option) (*s3.CompleteMultipartUploadOutput, error) {
	s := c.store
	return &s3.CompleteMultipartUploadOutput{}, c.do(ctx, Request{Verb: Complete, Name: *in.Key}, func() int {
		u := s.uploads[*in.UploadId]
		if u == nil {
			return http.StatusNotFound
		}
		o := u.object
		listed := in.MultipartUpload.Parts
		for i, part := range listed {
			data, sent := u.parts[*part.PartNumber]
			ascending := i == 0 || *listed[i-1].PartNumber < *part.PartNumber
			if !sent || !ascending || len(data) < leastPart && i < len(listed)-1 {
				return http.StatusBadRequest
			}
			o.data = append(o.data, data...)
		}
		status := s.write(&o, in.IfMatch, in.IfNoneMatch)
		if status == http.StatusOK {
			delete(s.uploads, *in.UploadId)
		}
		return status
	})
}

func (c *Client) AbortMultipartUpload(ctx context.Context, in *s3.AbortMultipartUploadInput, _ ...option) (*s3.AbortMultipartUploadOutput, error) {
	return &s3.AbortMultipartUploadOutput{}, c.do(ctx, Request{Verb: Abort, Name: *in.Key}, func() int {
		delete(c.store.uploads, *in.UploadId)
		return http.StatusOK
	})
}
