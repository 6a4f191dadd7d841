package choice

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/metrixml/metrix/dataset/internal/listing"
	"github.com/metrixml/metrix/internal/message/errprefix"
	"github.com/metrixml/metrix/internal/storage/archive"
)

// This file refuses data that only other tools can read correctly: the tables of data lakes, and unsupported formats. A Chooser looks
// at the files of one dataset, which lie in its Tree below Dir.

// checkLake refuses a folder that is a table of a data lake. Only its log knows which of its files are current.
func (c *Chooser) checkLake(folder string) error {
	dir := c.fullPath(folder)
	snapshot := c.newestSnapshot(filepath.Join(dir, "metadata"))
	deltaLog := filepath.Join(dir, "_delta_log")
	var kind, export string
	switch {
	// A Delta table that has only ever been appended to is safe, since all its files are current.
	case c.Tree.IsFolder(deltaLog) && !c.onlyAppends(deltaLog):
		kind = "a Delta"
		export = fmt.Sprintf(`polars.scan_delta(%q).sink_parquet("current.parquet")`, dir)
	case snapshot != "":
		kind = "an Iceberg"
		export = fmt.Sprintf(`polars.scan_iceberg(%q).sink_parquet("current.parquet")`, snapshot)
	case c.Tree.IsFolder(filepath.Join(dir, ".hoodie")):
		kind = "a Hudi"
		address := dir
		if _, err := os.Stat(dir); err == nil { // Hudi fails on a relative path.
			address = "file://" + listing.Absolute(dir)
		}
		export = fmt.Sprintf(`spark.read.format("hudi").load(%q).write.parquet("current")`, address)
	default:
		return nil
	}
	return errprefix.Dataset.Errorf("%s is %s table, whose files may hold deleted and outdated rows; export it in Python with %s, and give the result", dir, kind, export)
}

// CheckLakeAbove refuses a place in a bucket that is the data folder or a partition of a data lake table. The listing of the place
// itself cannot show that, so it looks in the folder above.
func CheckLakeAbove(ctx context.Context, at *listing.Place) error {
	above, name := path.Split(at.Address)
	if strings.HasSuffix(above, "://") { // Nothing lies above a whole bucket.
		return nil
	}
	var logs []string // names of the folders beside the place that would hold a table's log
	// Iceberg keeps its files in a folder data, beside metadata. Delta and Hudi keep their logs beside the folders of the partitions.
	switch {
	case name == "data":
		logs = []string{"metadata"}
	case strings.Contains(name, "="):
		logs = []string{"_delta_log", ".hoodie"}
	}
	for _, log := range logs {
		table, err := at.Beside(ctx, log) // the folder above the place, of which only the log is listed
		if err != nil {
			return ctx.Err() // The credentials may allow only the place itself, so only an interruption is an error.
		}
		c := Chooser{Tree: table.NewTree(ctx), Dir: table.Dir}
		if err := errors.Join(table.Explain(c.checkLake(".")), c.Tree.Close(), table.Close()); err != nil {
			return err
		}
	}
	return nil
}

// newestSnapshot returns the Iceberg metadata of a folder that has the highest number, as in v12.metadata.json, or "".
func (c *Chooser) newestSnapshot(dir string) (file string) {
	entries, _ := c.Tree.ReadDir(dir) // Most datasets have no such folder.
	highest := 0
	for _, e := range entries {
		var number int
		_, _ = fmt.Sscanf(strings.TrimPrefix(e.Name(), "v"), "%d", &number) // A name without a number counts as 0.
		if strings.Contains(e.Name(), ".metadata.json") && number >= highest {
			file = filepath.Join(dir, e.Name())
			highest = number
		}
	}
	return file
}

// onlyAppends reports whether a Delta log is complete and short, has never removed a file, and names every Parquet file of its table.
// A failed write leaves files that the log does not name.
func (c *Chooser) onlyAppends(log string) bool {
	const mostCommits, mostBytes = 100, 16 << 20
	entries, _ := c.Tree.ReadDir(log) // An unreadable log counts as empty, which gives false.
	entries = slices.DeleteFunc(entries, func(e fs.DirEntry) bool { return path.Ext(e.Name()) != ".json" })
	isInLog := map[string]bool{}
	// The commits of a complete log are numbered from 0 without gaps, with 20 digits.
	for n := range entries {
		commit, err := c.Tree.ReadFile(filepath.Join(log, fmt.Sprintf("%020d.json", n)), mostBytes)
		if err != nil || n >= mostCommits || bytes.Contains(commit, []byte(`"remove"`)) {
			return false
		}
		for _, name := range parquetName.FindAll(commit, -1) {
			isInLog[string(name)] = true
		}
	}
	table := filepath.Dir(log)
	// Folders with a leading underscore, such as the log, may hold Parquet files that are no data. Walk returns true if the
	// function has done so for every file.
	return len(entries) > 0 && c.Tree.Walk(table, func(file string) bool {
		return !archive.IsParquet(file) || isInLog[filepath.Base(file)] || strings.HasPrefix(file, filepath.Join(table, "_"))
	})
}

// parquetName matches the name of a Parquet file in the JSON of a commit, without its folders.
var parquetName = regexp.MustCompile(`[^"/]+\.parquet`)

// checkFormat refuses a file whose extension is that of an unsupported dataset format, and says how to convert it.
func checkFormat(file string) error {
	var what string
	switch filepath.Ext(strings.TrimSuffix(strings.ToLower(file), ".zstd")) {
	case ".arrow":
		what = `the Arrow format of Dataset.save_to_disk, which is not read; convert each split in Python, ` +
			`with datasets.load_from_disk(FOLDER).to_parquet("train.parquet"), and give the Parquet files`
	case ".mds":
		what = "the MDS format of MosaicML Streaming, which is not read; write its samples as WebDataset or Parquet shards"
	case ".rec":
		what = "the RecordIO format of MXNet, which is not read; write its records as WebDataset or Parquet shards"
	case ".tfrecord":
		what = "the TFRecord format, which is not read; write its records as WebDataset or Parquet shards"
	default:
		return nil
	}
	return errprefix.Dataset.Errorf("%s is in %s", file, what)
}

// CheckFormats is checkFormat for all files below a folder.
func CheckFormats(t listing.FS, dir string) (err error) {
	t.Walk(dir, func(file string) bool {
		err = checkFormat(file)
		return err == nil
	})
	return err
}
