package packfile

import (
	"context"
	"errors"
	"path/filepath"
	"slices"

	"github.com/metrixml/metrix/dataset/internal/choice"
	"github.com/metrixml/metrix/dataset/internal/layouts"
	"github.com/metrixml/metrix/dataset/internal/listing"
	"github.com/metrixml/metrix/internal/message/errprefix"
	"github.com/metrixml/metrix/internal/storage/archive"
	"github.com/metrixml/metrix/internal/storage/bucket"
)

// ShardFolder is a folder of tar or Parquet shards, on a disk or in a bucket. Opening it reads no shard.
type ShardFolder struct {
	*listing.Place
	Reader layouts.Reader // Reader reads the place's file tree.
	Files  choice.Files   // Files says which of the folder's files are shards, and which lie beside them.

	Shards []listing.File // Shards are the chosen files, in the order of the parts.
	// LabelFiles are the files beside the shards that may have labels. OtherArchives are the archives that are no shards.
	// Both are part of a pack's identity.
	LabelFiles    []listing.File
	OtherArchives []string
}

// FindShards returns the shards of a place, and takes ownership of the place. r reads the place's tree. The result is nil if the place
// has no shards, or if its files must be opened as a whole.
func FindShards(ctx context.Context, at *listing.Place, r layouts.Reader) (*ShardFolder, error) {
	f := &ShardFolder{Place: at, Reader: r}
	err := at.Explain(f.list(ctx))
	if err != nil || f.Shards == nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// list chooses the shards of the place, and fills Shards, LabelFiles and OtherArchives. It leaves Shards nil if there are none to scan.
// A folder with AboutFile is a pack, and has none.
func (f *ShardFolder) list(ctx context.Context) (err error) {
	switch {
	case f.Single != "": // The user has given one shard in place of its folder.
		f.Files = choice.Single(f.Single)
	case f.Reader.IsFolder(f.Dir) && !f.Reader.IsFile(filepath.Join(f.Dir, AboutFile)):
		f.Files, err = f.Reader.Choose(f.Dir)
	}
	if err != nil {
		return err
	}
	var shards, labelFiles []string
	for _, s := range f.Files.Shards {
		shards = append(shards, s.Path)
	}
	// Of the archives that can be shards, only a zip file cannot be scanned from start to end.
	firstZip := slices.IndexFunc(shards, func(name string) bool { return !archive.Scannable(name) })
	hasZip := firstZip >= 0
	const remedy = "%s holds %s, such as %s, which are not read in a bucket; copy it to a disk, and pack it there"
	// On a disk, a folder with fewer than two shards or with any zip file is left to the code that opens a dataset as a whole.
	inBucket := bucket.Is(f.Address)
	if !inBucket && (len(shards) < 2 || hasZip) {
		return nil
	}
	// The following cases thus arise only in a bucket, which has no such fallback.
	switch {
	case hasZip:
		return errprefix.Dataset.Errorf(remedy, f.Dir, "zip files", shards[firstZip])
	case shards == nil && f.Files.Loose != "":
		return errprefix.Dataset.Errorf(remedy, f.Dir, "image files", f.Files.Loose)
	case shards == nil: // CheckFormats explains unsupported formats, and returns nil otherwise.
		return choice.CheckFormats(f.Reader.FS, f.Dir)
	}
	// The Parquet files may be the data of a Delta, Iceberg or Hudi table, which can hold deleted rows.
	if inBucket && f.Single == "" && archive.IsParquet(shards[0]) {
		if err := choice.CheckLakeAbove(ctx, f.Place); err != nil {
			return err
		}
	}
	for _, name := range f.Files.Beside {
		if archive.Is(name) && !choice.IsTableName(name) {
			f.OtherArchives = append(f.OtherArchives, name)
		} else if name == choice.HubReadme || listing.MayHoldLabels.MatchString(name) {
			labelFiles = append(labelFiles, name)
		}
	}
	slices.Sort(shards)
	f.Shards, err = f.Describe(ctx, shards)
	if err == nil {
		f.LabelFiles, err = f.Describe(ctx, labelFiles)
	}
	return err
}

// Close releases the place and its tree. The folder may be nil.
func (f *ShardFolder) Close() error {
	if f == nil {
		return nil
	}
	return errors.Join(f.Reader.Close(), f.Place.Close())
}

// Sort adds the sorted rows to the index of a part. If they cannot be read, the part stays valid for other options, and the merge
// reports the error.
func (f *ShardFolder) Sort(part int, x *PartIndex) {
	x.run, _ = newRun(f.Reader, nil, f.Dir, f.Shards[part].Name, x)
}

// Show makes the tree serve the shards' files from the listings in their parts, and returns the path of the dataset.
func (f *ShardFolder) Show(all []*PartIndex) (string, error) {
	for k, x := range all {
		if err := f.Reader.Show(filepath.Join(f.Dir, f.Shards[k].Name), x.Listing); err != nil {
			return "", err
		}
		x.Listing = nil // Only the tree refers to the listing now, so closing the tree frees it.
	}
	return filepath.Join(f.Dir, f.Single), nil
}
