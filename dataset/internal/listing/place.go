package listing

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/metrixml/metrix/internal/numeric/parallel"
	"github.com/metrixml/metrix/internal/storage/archive"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/vfs"
)

// Place is a folder of a dataset, on a disk or in a bucket. Opening it reads no file, but lists a bucket once, and all later reads are
// of the versions in that listing. A shard is a tar or Parquet file with a part of a dataset.
//
// Code that opens a dataset sees a tree (FS) with absolute paths. For a bucket, these paths are made up: they begin with Dir. Messages
// get the user's address back through WithAddress and Explain.
type Place struct {
	Address string // Address is the folder's path or URL.
	Dir     string // Dir is the folder's absolute path in the tree that NewTree returns.
	Single  string // Single is the name of the shard that was given in place of its folder, or "".

	folder  vfs.Folder
	objects map[string]bucket.Object // objects has the one listing of a bucket. It is nil on a disk, whose tree is listed as it is walked.
	// failure is the first error of a read from the bucket; see Explain.
	failure atomic.Pointer[error]
}

// File is a file below a Place, with the size and the version that it had when it was first listed.
type File struct {
	Name string
	bucket.Object
}

// String is part of what identifies stored packs and indexes of shards, so its text for a given File never changes.
func (f File) String() string { return fmt.Sprintf("{%s {%d %s }}", f.Name, f.Size, f.Version) }

// Open opens the folder or the shard at an address. It lists a bucket, and does not touch a disk. The caller closes the Place.
func Open(ctx context.Context, address string) (*Place, error) {
	if !bucket.Is(address) {
		return &Place{Address: address, Dir: Absolute(address), folder: vfs.OnCachedDisk(address)}, nil
	}
	address = strings.TrimRight(address, "/")
	above, name := path.Split(address)
	// The address may be a single tar or Parquet file. Its folder then becomes the place, with only that object.
	isWholeBucket := strings.HasSuffix(above, "://")
	if archive.Scannable(name) && !isWholeBucket {
		f, err := listBucket(ctx, strings.TrimSuffix(above, "/"), name, name) // The name is both the prefix and the single object.
		if err != nil || len(f.objects) > 0 {
			return f, err
		}
		// There is no such object, so it is a folder with such a name, as Spark writes them.
		_ = f.Close() // Nothing was written.
	}
	return listBucket(ctx, address, "", "")
}

// Beside returns the parent folder of a place in a bucket. The result lists only the files in the given subfolder of that parent.
func (f *Place) Beside(ctx context.Context, folder string) (*Place, error) {
	above, _ := path.Split(f.Address)
	return listBucket(ctx, strings.TrimSuffix(above, "/"), folder+"/", "")
}

// listBucket lists the objects at an address whose names begin with prefix. Unless single is empty, it keeps only that object.
func listBucket(ctx context.Context, address, prefix, single string) (*Place, error) {
	store, err := bucket.Open(ctx, address)
	if err != nil {
		return nil, err
	}
	all, err := store.Objects(ctx, prefix)
	if err != nil {
		return nil, errors.Join(err, store.Close())
	}
	f := &Place{Address: address, Dir: filepath.Join("/", address), Single: single, folder: vfs.InBucket(store), objects: map[string]bucket.Object{}}
	for _, o := range all {
		isWanted := single == "" || o.Name == single
		if isWanted && filepath.IsLocal(o.Name) { // A name that would lead out of the folder, as with "..", is left out.
			f.objects[o.Name] = o.Object
		}
	}
	return f, nil
}

// NewTree returns a tree with the files of the place, which the caller closes. Reads from a bucket end with ctx.
func (f *Place) NewTree(ctx context.Context) FS {
	if f.objects == nil { // The place is on a disk.
		return FS{new(archive.Tree)} // An empty Tree shows the disk itself.
	}
	tree := archive.Remote(f.Dir)
	// In reverse order, the files of a folder are added before any object with the folder's own name, which Add then refuses.
	for _, name := range slices.Backward(slices.Sorted(maps.Keys(f.objects))) {
		_ = tree.Add(name, object{ctx, f, name}, f.objects[name].Size) // An object with the name of a folder only marks that folder.
	}
	return FS{tree}
}

// object reads a file in a bucket, in the version that was listed.
type object struct {
	ctx  context.Context
	in   *Place
	name string
}

// ReadAt makes one request for the range, cut to the object's listed size. It also keeps the place's first failure, for Explain.
func (o object) ReadAt(dst []byte, offset int64) (int, error) {
	listed := o.in.objects[o.name]
	n := max(0, min(len(dst), int(listed.Size-offset)))
	if err := o.in.folder.Store().Range(o.ctx, o.name, listed.Version, dst[:n], offset); err != nil {
		o.in.failure.CompareAndSwap(nil, &err)
		return 0, err
	}
	if n < len(dst) {
		return n, io.EOF
	}
	return n, nil
}

// WithAddress replaces the tree's path Dir in a message with the address that the user gave. A file:// URL in the message stays
// absolute.
func (f *Place) WithAddress(text string) string {
	url := "file://" + f.Dir
	// The URL is replaced by itself, which keeps the Dir inside it from being replaced.
	return strings.NewReplacer(url, url, f.Dir, f.Address).Replace(text)
}

// Explain applies WithAddress to err, the outcome of reading the tree, which may be nil. If a read from the bucket has failed, it returns that
// error instead, because code that only probes a file mistakes a failed read for a file of another kind.
func (f *Place) Explain(err error) error {
	if failure := f.failure.Load(); failure != nil {
		return *failure
	}
	if err == nil {
		return nil
	}
	return addressed{err, f.WithAddress(err.Error())}
}

// addressed is an error whose text has the user's address in place of the tree's path.
type addressed struct {
	cause error
	text  string
}

func (e addressed) Error() string { return e.text }
func (e addressed) Unwrap() error { return e.cause }

// Describe returns some files with their sizes and versions. names are relative to the place.
func (f *Place) Describe(ctx context.Context, names []string) ([]File, error) {
	const concurrentLooks = 16 // On a network disk, nearly all of the time is waiting.
	files := make([]File, len(names))
	return files, parallel.Each(ctx, concurrentLooks, len(names), func(i int) (err error) {
		files[i].Name = names[i]
		files[i].Object, err = f.look(ctx, names[i])
		return err
	})
}

// TotalBytes adds the sizes of some files.
func TotalBytes(files []File) (sum int64) {
	for _, file := range files {
		sum += file.Size
	}
	return sum
}

// Close releases the bucket.
func (f *Place) Close() error { return f.folder.Close() }

// Path returns the address of a file.
func (f *Place) Path(name string) string { return f.folder.Address(name) }

// look returns the size and the version of a file, without a request in a bucket. There, a name that the listing lacks gives zeros.
func (f *Place) look(ctx context.Context, name string) (bucket.Object, error) {
	if f.objects != nil {
		return f.objects[name], nil
	}
	return f.folder.Stat(ctx, name)
}

// Read calls use with the content of a file, as a file on this machine: from a bucket, it is a temporary copy. Read fails if the file
// has changed since Describe returned s.
func (f *Place) Read(ctx context.Context, s File, use func(*os.File) error) error {
	return f.folder.ReadUnchanged(ctx, s.Name, s.Object, use)
}
