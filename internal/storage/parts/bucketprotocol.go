package parts

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/vfs"
)

// bucketProtocol is the protocol of the folder at an address in a bucket.
type bucketProtocol struct {
	store   *bucket.Folder
	address string
}

func (b bucketProtocol) writeMark(ctx context.Context, name, content string) error {
	return b.store.WriteSmall(ctx, name, []byte(content))
}

func (b bucketProtocol) look(ctx context.Context, name string) (bucket.Object, error) {
	return b.store.Look(ctx, name)
}

func (b bucketProtocol) create(ctx context.Context, name, _ string, fill func(*os.File) error) error {
	return vfs.UploadIf(ctx, b.store, name, bucket.Absent, fill)
}

// commit writes the manifest on the condition that it still has the version of the base. A store without conditional writes takes a late
// write too. The parts of that manifest are still there, because no part is deleted beside an intent (tidy.go).
func (b bucketProtocol) commit(ctx context.Context, c commit) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	ctx = context.WithoutCancel(ctx) // Cancellation would leave the intent behind. The client's timeouts bound each request.
	intent := c.plan.newIntentName()
	if err := b.writeMark(ctx, intent, ""); err != nil {
		return err
	}
	version, err := c.checkBase(ctx)
	if err == nil {
		err = b.store.WriteIf(ctx, ManifestName, c.manifest, version)
		if errors.Is(err, bucket.ErrAway) { // The write may still arrive, so the intent stays.
			return err
		}
	}
	_ = b.store.Delete(ctx, intent) // The cleanup names it if it stays.
	if errors.Is(err, bucket.ErrChanged) {
		return fmt.Errorf("%s %w", b.address, ErrOvertaken)
	}
	return err
}

func (b bucketProtocol) refusesLateCommits(ctx context.Context) bool {
	return b.store.HasConditionalWrites(ctx)
}

// removeIfEmpty has nothing to do, since a folder in a bucket is only the prefix of its files.
func (bucketProtocol) removeIfEmpty() {}
