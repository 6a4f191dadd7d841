package dataset

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/metrixml/metrix/dataset/internal/codec"
	"github.com/metrixml/metrix/internal/storage/archive"
	"github.com/metrixml/metrix/internal/storage/disk"
)

// withArchives adds to the error of a folder without images or classes that it holds archives, which cannot be read in place.
func (t fileTree) withArchives(err error, dir string) error {
	if _, inside, _, _ := archive.Holder(dir); inside != "" && !t.walk(dir, func(file string) bool { return !archive.Is(file) }) {
		return fmt.Errorf("dataset: %s holds archives or Parquet files, which cannot be read inside it; unpack it, and give the folder", dir)
	}
	if !t.holdsImages(dir) && !t.walk(dir, func(file string) bool { return !isArrow(file) }) {
		return errArrow(dir)
	}
	entries, _ := t.ReadDir(dir) // err says so if it cannot be listed
	var names []string
	for _, e := range entries {
		if !hidden(e.Name()) && codec.Named(e.Name()) == nil && disk.Archive(t.head(filepath.Join(dir, e.Name()))) != "" {
			names = append(names, e.Name())
		}
	}
	if len(names) == 0 {
		return err
	}
	return fmt.Errorf("%w; it holds %s (%s), which must be unpacked first", err, count(len(names), "archive", "archives"), firstOf(names))
}

func isArrow(file string) bool { return strings.EqualFold(filepath.Ext(file), ".arrow") }

// errArrow refuses what Dataset.save_to_disk has written.
func errArrow(name string) error {
	return fmt.Errorf("dataset: %s is in the Arrow format of Dataset.save_to_disk, which is not read; convert each split in Python, "+
		"with datasets.load_from_disk(FOLDER).to_parquet(\"train.parquet\"), and give the Parquet files", name)
}

// shardPattern matches a path that stands for many shards, by a glob or by the brace notation of WebDataset. Its group is the
// folder before the pattern.
var shardPattern = regexp.MustCompile(`(?i)^([^{*]*/)?[^/{*]*[{*].*\.(zip|tar|tar\.gz|tgz|parquet)$`)

// errNoShard explains a path that does not exist if it is a pattern or the name of a shard; otherwise it returns nil.
func errNoShard(name string) error {
	found := shardPattern.FindStringSubmatch(filepath.ToSlash(name))
	if found != nil {
		return fmt.Errorf("dataset: %s is a pattern, which is not expanded; give the folder of the shards, %s, or the folder above it if that has the other splits",
			name, filepath.Clean(found[1]))
	}
	if archive.Is(name) {
		return fmt.Errorf("dataset: %s does not exist; give an archive, a Parquet file, or the folder of the shards", name)
	}
	return nil
}
