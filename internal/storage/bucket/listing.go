package bucket

import (
	"context"
	"strings"

	"github.com/metrixml/metrix/internal/numeric/parallel"
)

// Listed is an object in a listing.
type Listed struct {
	Name string
	Object
}

// Entries is like List, but also returns the sizes and versions. If the store's listing has none, the versions are empty.
func (f *Folder) Entries(ctx context.Context, prefix string) ([]Listed, error) {
	store, isS3 := f.store.(*s3Store)
	if !isS3 {
		names, err := f.List(ctx, prefix)
		all := make([]Listed, len(names))
		for i, name := range names {
			all[i].Name = name
		}
		return all, err
	}
	all, err := store.entries(ctx, f.prefix+prefix)
	for i := range all {
		all[i].Name = strings.TrimPrefix(all[i].Name, f.prefix)
	}
	return all, f.explain("list", prefix, err)
}

// Objects is like Entries, but looks up each object whose size and version the listing lacks.
func (f *Folder) Objects(ctx context.Context, prefix string) ([]Listed, error) {
	const lookers = 32
	all, err := f.Entries(ctx, prefix)
	if err != nil {
		return nil, err
	}
	return all, parallel.Each(ctx, lookers, len(all), func(i int) (err error) {
		if all[i].Version == "" {
			all[i].Object, err = f.Look(ctx, all[i].Name)
		}
		return err
	})
}
