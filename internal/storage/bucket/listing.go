package bucket

import (
	"context"
	"strings"

	"github.com/metrixml/metrix/internal/numeric/parallel"
)

// Listed is an object of a listing, which does not have its owner.
type Listed struct {
	Name string
	Object
}

// Entries is List with the sizes and versions that the listing has. Where it has none, the version is empty.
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

// Objects is Entries that asks for what the listing lacks.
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
