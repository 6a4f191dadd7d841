package split

import (
	"context"
	"os"
	"time"

	"github.com/metrixml/metrix/internal/storage/parts"
)

// listingName is the file of an output folder in which the leading process passes dataset.Set.Listing to the workers.
const listingName = ".shared-listing"

// ShareListing writes the listing of the dataset's shards to a run's output folder, so that the workers need not list them. withdraw
// removes the file. If it cannot be written, the workers list the shards themselves.
func ShareListing(ctx context.Context, out string, plan *Plan) (withdraw func()) {
	listing := plan.set.Listing()
	if listing == nil {
		return func() {}
	}
	folder, err := parts.Open(ctx, out)
	if err != nil {
		return func() {}
	}
	_ = folder.Write(ctx, listingName, func(f *os.File) error {
		_, err := f.Write(listing)
		return err
	})
	return func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*time.Second)
		defer cancel()
		_ = folder.Remove(ctx, listingName) // A leftover listing is ignored for shards that have changed.
		_ = folder.Close()
	}
}

// sharedListing returns what ShareListing has written, or nil.
func (o *Opener) sharedListing() []byte {
	const mostBytes = 8 << 30
	if o.Listed == "" {
		return nil
	}
	ctx := context.Background()
	folder, err := parts.Open(ctx, o.Listed)
	if err != nil {
		return nil
	}
	defer folder.Close()
	listing, _ := folder.ReadAll(ctx, listingName, mostBytes) // Most datasets have no listing.
	return listing
}
