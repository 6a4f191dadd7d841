package choice

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"

	"github.com/metrixml/metrix/dataset/internal/codec"
	"github.com/metrixml/metrix/dataset/internal/listing"
	"github.com/metrixml/metrix/dataset/internal/phrase"
	"github.com/metrixml/metrix/internal/message/errprefix"
	"github.com/metrixml/metrix/internal/storage/archive"
	"github.com/metrixml/metrix/internal/storage/disk"
)

// WithArchives extends err, the error for a folder without images or classes, if the folder holds archives that cannot be read in place.
func WithArchives(t listing.FS, err error, dir string) error {
	// Walk reports whether the function has returned true for every file.
	isPlain := func(file string) bool { return !archive.Is(file) }
	if hasNestedArchive := t.InArchive(dir) && !t.Walk(dir, isPlain); hasNestedArchive {
		return errprefix.Dataset.Errorf("%s holds archives or Parquet files, which cannot be read inside it; unpack it, and give the folder", dir)
	}
	// CheckFormats finds files in a dataset format that is not supported, such as TFRecord, and its error says how to convert them.
	if !t.HoldsImages(dir) && CheckFormats(t, dir) != nil {
		return CheckFormats(t, dir)
	}
	entries, _ := t.ReadDir(dir) // If the folder cannot be listed, err says so already.
	var names []string
	for _, e := range entries {
		// Archives are recognised by their first bytes. Images and spreadsheets, which may be zip files, are not counted.
		if listing.Hidden(e.Name()) || codec.Named(e.Name()) != nil || isWorkbook(e.Name()) {
			continue
		}
		if format := disk.Archive(t.Head(filepath.Join(dir, e.Name()))); format != "" {
			names = append(names, e.Name())
		}
	}
	if len(names) == 0 {
		return err
	}
	return fmt.Errorf("%w; it holds %s (%s), which must be unpacked first", err, phrase.Count(len(names), "archive", "archives"), phrase.FirstOf(names))
}

// shardPattern matches a path that stands for many shards, by a glob or by the brace notation of WebDataset. Its group is the
// folder before the pattern.
var shardPattern = regexp.MustCompile(`(?i)^([^{*]*/)?[^/{*]*[{*].*\.(zip|tar|tar\.gz|tgz|parquet)$`)

// errNoShard explains a path that does not exist if it is a pattern or the name of a shard; otherwise it returns nil.
func errNoShard(name string) error {
	found := shardPattern.FindStringSubmatch(filepath.ToSlash(name))
	if found != nil {
		return errprefix.Dataset.Errorf("%s is a pattern, which is not expanded; give the folder of the shards, %s, or the folder above it if that has the other splits",
			name, filepath.Clean(found[1]))
	}
	if archive.Is(name) {
		return errprefix.Dataset.Errorf("%s does not exist; give an archive, a Parquet file, or the folder of the shards", name)
	}
	return nil
}

// CheckFolder returns an error with a remedy if path is not an existing folder.
func CheckFolder(path string) error {
	if path == "" {
		return errprefix.Dataset.Errorf("no path given; give the folder of the images")
	}
	info, err := os.Stat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist) && errNoShard(path) != nil:
		return errNoShard(path)
	case errors.Is(err, fs.ErrNotExist):
		return errprefix.Dataset.Errorf("%s does not exist; give the folder that holds Ebay_train.txt, another public benchmark or "+
			"one folder per class, or generate a dataset with `metrix data synth`", path)
	case err != nil:
		return errprefix.Dataset.Errorf("open %s: %w", path, err)
	case !info.IsDir() && checkFormat(path) != nil: // The file has a dataset format that is not supported.
		return checkFormat(path)
	case !info.IsDir():
		// CheckPlain has a more exact message for an archive, a spreadsheet or a pointer of Git LFS.
		if err := CheckPlain(path); err != nil {
			return errprefix.Dataset.Errorf("%w", err)
		}
		return errprefix.Dataset.Errorf("%s is a file, not a folder; unpack it if it is an archive, and save it as .csv if it is a table", path)
	}
	return nil
}
