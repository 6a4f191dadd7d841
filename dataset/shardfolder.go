package dataset

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/metrixml/metrix/internal/numeric/parallel"
	"github.com/metrixml/metrix/internal/storage/archive"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/disk"
)

// shardFolder is a folder of tar or Parquet shards, on a disk or in a bucket. Opening it reads no shard.
type shardFolder struct {
	address string
	single  string         // single is the name of the shard that was given in place of its folder, or "".
	store   *bucket.Folder // store is nil on a disk.

	shards []sourceFile // shards are those of the dataset, sorted.
	notes  []sourceFile // notes are the other files that opening the dataset may read, such as the README and the names of the classes.
	others []string     // others are the remaining tables and archives, such as those of another configuration.
}

// sourceFile is a file below a shardFolder, as it was when the folder was opened.
type sourceFile struct {
	name string
	bucket.Object
}

// findShards returns the shards at a path. The result is nil if it has none, or only what must be opened as a whole.
func (r Reading) findShards(ctx context.Context, address string) (*shardFolder, error) {
	f := &shardFolder{address: address}
	var shards, all []string
	var err error
	if bucket.Is(address) {
		shards, all, err = f.listBucket(ctx)
	} else {
		shards, all = f.listDisk(r)
	}
	if err == nil && len(shards) > 0 {
		err = f.sort(ctx, shards, all)
		if err == nil {
			return f, nil
		}
	}
	return nil, errors.Join(err, f.Close())
}

func (f *shardFolder) listDisk(r Reading) (shards, all []string) {
	tree := fileTree{Tree: new(archive.Tree)}
	defer tree.Close()
	if !tree.isFolder(f.address) || isPack(f.address) {
		return nil, nil
	}
	for _, file := range (opener{Reading: r, tree: tree}).shardsIn(f.address) {
		shards = append(shards, bucket.Name(file, f.address))
	}
	if len(shards) < 2 || slices.ContainsFunc(shards, func(name string) bool { return !archive.Scannable(name) }) {
		return nil, nil
	}
	tree.walk(f.address, func(file string) bool {
		all = append(all, bucket.Name(file, f.address))
		return true
	})
	return shards, all
}

func (f *shardFolder) listBucket(ctx context.Context) (shards, all []string, err error) {
	f.address = strings.TrimRight(f.address, "/")
	if at := strings.LastIndex(f.address, "/"); archive.Scannable(f.address) && !strings.HasSuffix(f.address[:at], ":/") {
		f.store, err = bucket.Open(ctx, f.address[:at])
		if err != nil {
			return nil, nil, err
		}
		name := f.address[at+1:]
		below, err := f.store.List(ctx, name)
		if err != nil || slices.Contains(below, name) { // Otherwise it is a folder with such a name, as Spark writes them.
			f.address, f.single = f.address[:at], name
			return []string{name}, nil, err
		}
		_ = f.store.Close() // nothing was written
	}
	f.store, err = bucket.Open(ctx, f.address)
	if err == nil {
		all, err = f.store.List(ctx, "")
	}
	if err != nil || slices.Contains(all, packAbout) {
		return nil, nil, err
	}
	all = slices.DeleteFunc(all, func(name string) bool {
		return !filepath.IsLocal(name) || slices.ContainsFunc(strings.Split(name, "/"), hidden)
	})
	shards = slices.DeleteFunc(slices.Clone(all), func(name string) bool { return !archive.Scannable(name) })
	if slices.ContainsFunc(shards, func(name string) bool { return !archive.IsParquet(name) }) {
		shards = slices.DeleteFunc(shards, archive.IsParquet) // img2dataset writes a table beside each tar file.
	}
	return shards, all, nil
}

// sort divides the files of the folder into its three lists.
func (f *shardFolder) sort(ctx context.Context, shards, all []string) (err error) {
	if slices.Contains(all, hubReadme) {
		shards, err = f.configured(ctx, shards)
	}
	slices.Sort(shards)
	for _, name := range shards {
		f.shards = append(f.shards, sourceFile{name: name})
	}
	for _, name := range all {
		_, isShard := slices.BinarySearch(shards, name)
		switch {
		case isShard:
		case archive.Is(name) && !isTableName(name):
			f.others = append(f.others, name)
		case name == hubReadme || mayHoldLabels.MatchString(name):
			f.notes = append(f.notes, sourceFile{name: name})
		}
	}
	for _, files := range [][]sourceFile{f.shards, f.notes} {
		if err != nil {
			break
		}
		err = parallel.Each(ctx, lookers, len(files), func(i int) (err error) {
			files[i].Object, err = f.look(ctx, files[i].name)
			return err
		})
	}
	return err
}

// configured returns those of the shards that the README's configuration has.
func (f *shardFolder) configured(ctx context.Context, names []string) ([]string, error) {
	dir, err := os.MkdirTemp("", "metrix-readme-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	readme, err := f.look(ctx, hubReadme)
	if err == nil {
		err = f.copyTo(ctx, dir, sourceFile{hubReadme, readme})
	}
	if err != nil {
		return nil, err
	}
	shards := make([]shard, len(names))
	for i, name := range names {
		shards[i].path = name
	}
	shards, err = (&Set{Root: dir}).applyHubConfigs(shards)
	if err != nil {
		return nil, renamed{err, dir, f.address}
	}
	names = nil
	for _, s := range shards {
		names = append(names, s.path)
	}
	return slices.Compact(slices.Sorted(slices.Values(names))), nil
}

// renamed is an error about a temporary folder, which names what the folder stands for.
type renamed struct {
	error
	temporary, address string
}

func (e renamed) Error() string { return strings.ReplaceAll(e.error.Error(), e.temporary, e.address) }
func (e renamed) Unwrap() error { return e.error }

func (f *shardFolder) Close() error {
	if f == nil || f.store == nil {
		return nil
	}
	return f.store.Close()
}

func (f *shardFolder) path(name string) string {
	if f.store != nil {
		return f.store.Address(name)
	}
	return filepath.Join(f.address, filepath.FromSlash(name))
}

// name is that of the folder, which its dataset gets.
func (f *shardFolder) name() string {
	if f.store != nil {
		return path.Base(f.address)
	}
	return baseName(f.address)
}

func (f *shardFolder) bytes() (sum int64) {
	for _, s := range f.shards {
		sum += s.Size
	}
	return sum
}

// look returns the size and the version of a file. On a disk, the version is the time of its last change.
func (f *shardFolder) look(ctx context.Context, name string) (bucket.Object, error) {
	if f.store != nil {
		return f.store.Look(ctx, name)
	}
	info, err := os.Stat(f.path(name))
	if err != nil {
		return bucket.Object{}, err
	}
	return bucket.Object{Size: info.Size(), Version: fmt.Sprint(info.ModTime().UnixNano())}, nil
}

// read calls use with a file, and fails if that has changed since the folder was opened. An object is first copied to a file without a
// name, of which a kill leaves nothing.
func (f *shardFolder) read(ctx context.Context, s sourceFile, use func(*os.File) error) error {
	file, err := f.open(ctx, s)
	if err != nil {
		return err
	}
	defer file.Close()
	err = use(file)
	if f.store != nil {
		return err
	}
	now, failed := f.look(ctx, s.name)
	if failed == nil && now != s.Object {
		return fmt.Errorf("%s has changed while it was read", f.path(s.name))
	}
	return errors.Join(err, failed)
}

func (f *shardFolder) open(ctx context.Context, s sourceFile) (*os.File, error) {
	if f.store == nil {
		file, _, err := disk.Open(f.path(s.name))
		return file, err
	}
	if err := os.MkdirAll(bucket.Cache(), 0o777); err != nil {
		return nil, err
	}
	file, err := os.CreateTemp(bucket.Cache(), "shard-")
	if err != nil {
		return nil, err
	}
	_ = os.Remove(file.Name()) // its space is freed however the process ends
	if err := f.store.Copy(ctx, file, s.name, s.Object); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return file, nil
}

// copyTo copies a file to its place below a folder.
func (f *shardFolder) copyTo(ctx context.Context, dir string, s sourceFile) error {
	return f.read(ctx, s, func(file *os.File) error {
		return create(dir, s.name, io.NewSectionReader(file, 0, s.Size))
	})
}

// create makes a file below a folder, and the folders above it.
func create(dir, name string, content io.Reader) error {
	file := filepath.Join(dir, filepath.FromSlash(name))
	if err := os.MkdirAll(filepath.Dir(file), fs.ModePerm); err != nil {
		return err
	}
	return disk.Write(file, func(f *os.File) error {
		_, err := io.Copy(f, content)
		return err
	})
}
