package bucket

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"
)

// probeTime leaves room within a minute to abort a failed upload and to delete the object.
const probeTime = 35 * time.Second

// Probe proves that the folder can store a checkpoint: it writes, reads and deletes an object that needs a multipart upload, under
// a random name after prefix. The error is an ErrAway or an ErrRefused, unless ctx has ended.
func (f *Folder) Probe(ctx context.Context, prefix string) error {
	name := prefix + "probe-" + rand.Text()
	limited, cancel := context.WithTimeout(ctx, probeTime)
	defer cancel()
	err := f.roundTrip(limited, name)
	// The object is deleted even after a failure, or if ctx has ended.
	deleting, cancel := context.WithTimeout(context.WithoutCancel(ctx), probeTime/4)
	defer cancel()
	err = cmp.Or(err, f.Delete(deleting, name))
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if err == nil {
		return nil
	}
	kind, remedy := ErrRefused, "The store must have room and accept multipart uploads, and the keys need s3:PutObject, s3:GetObject, s3:DeleteObject and s3:ListBucket"
	if errors.Is(err, ErrAway) {
		kind, remedy = ErrAway, fmt.Sprintf("Check the store and the network: they must move 8 MiB each way within %v", probeTime)
	}
	return &sentence{fmt.Sprintf("checkpoints cannot be stored: %v. %s", err, remedy), kind, err}
}

// roundTrip writes random bytes, and checks that they are read back. They are one byte more than the smallest part, so that the
// upload has several parts.
func (f *Folder) roundTrip(ctx context.Context, name string) error {
	content := make([]byte, minPartBytes+1)
	_, _ = rand.Read(content) // rand.Read never fails.
	if err := f.WriteSmall(ctx, name, content); err != nil {
		return err
	}
	read, err := f.readUpTo(ctx, name, int64(len(content)))
	if err == nil && !bytes.Equal(read, content) {
		err = fmt.Errorf("%s differs from what was written", f.Address(name))
	}
	return err
}
