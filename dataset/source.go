package dataset

import (
	"bufio"
	"bytes"
	"cmp"
	"crypto/sha256"
	"errors"
	"image"
	"io"
	"sync/atomic"
	"time"

	"github.com/metrixml/metrix/dataset/internal/codec"
	"github.com/metrixml/metrix/dataset/internal/listing"
	"github.com/metrixml/metrix/dataset/internal/raster"
	"github.com/metrixml/metrix/internal/storage/archive"
	"github.com/metrixml/metrix/internal/storage/filehash"
	"github.com/metrixml/metrix/internal/storage/prefetch"
)

// source stores images, and is safe for concurrent use. Its methods concern image i of a split s, and read fails with a *FileError.
type source interface {
	// read returns the stored bytes, which must not be written to. They are an image file, unless the source is a pixelSource.
	read(s *Split, i int) ([]byte, error)
	// sum returns the SHA-256 of the original file.
	sum(s *Split, i int) ([sha256.Size]byte, error)
	// size returns the length of what read returns, or -1 if the image is missing.
	size(s *Split, i int) int64
	// header returns the format, width and height without decoding, each as far as it is known.
	header(s *Split, i int) (format string, size image.Point)
	io.Closer
}

// pixelSource is a source whose images are decoded already, so that their Delivery cannot be changed. A raw pack is one.
type pixelSource interface {
	// view passes the stored pixels of image i to use.
	view(s *Split, i int, use func(raster.Pixels)) error
}

// source returns where the images of a split are stored. That is s.origin, or plain files on a disk if s.origin is nil.
func (s *Split) source() source { return cmp.Or[source](s.origin, fileTree{}) }

// fileTree finds images by their paths, which may lead into archives. Unlike a pack, it has no checksums: Files watches it for changes.
type fileTree struct {
	// FS does the I/O. It provides Open, ReadIfFits, and Gauge, which measures how slow the storage is.
	listing.FS
	// hashTable points to the table of file hashes, and is shared by the copies of a set. It may be nil, and so may the table, which
	// NewFiles stores. The table records the hash of every file that is read, and may keep its contents. Its keys are made of a file's
	// path and mark (its size, times and inode), so a changed file is not found in it.
	hashTable *atomic.Pointer[filehash.Table]
	ahead     *prefetcher // calls fetch in the background for the images of Split.Prefetch; may be nil
}

// newFileTree returns a tree that can prefetch, and has no table of hashes yet. The zero fileTree works too, without prefetching.
func newFileTree(files listing.FS) fileTree {
	t := fileTree{FS: files, hashTable: new(atomic.Pointer[filehash.Table])}
	t.ahead = prefetch.NewPool(files.Gauge(), archive.Readers(), t.fetch)
	return t
}

// Close ends the prefetching, and closes the archives.
func (t fileTree) Close() error {
	t.ahead.Close()
	return t.FS.Close()
}

func (t fileTree) size(s *Split, i int) int64 { return t.fileSize(s.File(i)) }

func (t fileTree) read(s *Split, i int) ([]byte, error) {
	file, err := t.takeOrFetch(readRequest{imageRef: imageRef{s, i}})
	return file.data, err
}

func (t fileTree) sum(s *Split, i int) ([sha256.Size]byte, error) {
	sum, _, err := t.sumAndMark(s, i)
	return sum, err
}

// sumAndMark is like sum, but also returns the mark of the file: its size, times and inode, which show whether it has changed.
func (t fileTree) sumAndMark(s *Split, i int) ([sha256.Size]byte, listing.Mark, error) {
	file, err := t.takeOrFetch(readRequest{imageRef{s, i}, wantHash})
	// The entry is the record of the file in the table of hashes. Without one, the result has only the contents.
	if file.entry != nil {
		return file.entry.Hash, file.mark, nil
	}
	return sha256.Sum256(file.data), file.mark, err
}

// takeOrFetch returns a file as it was prefetched, or else fetches it. It adds the file to the table of hashes. A request names an
// image by its split and index, and wants the file's bytes. If its goal is wantHash, the result may have an entry in place of data.
func (t fileTree) takeOrFetch(request readRequest) (file readResult, err error) {
	file, found := t.ahead.Take(request)
	if !found && request.goal == wantHash {
		// A file that was prefetched whole gives its hash too.
		file, found = t.ahead.Take(readRequest{imageRef: request.imageRef})
	}
	if !found {
		file, err = t.fetch(request, alwaysFits)
	}
	// fetch sets the key only for a file that it has read from the disk while there is a table. The table gets its hash, and may
	// keep its contents.
	if file.key != (filehash.Key{}) {
		file.entry = new(entryOf(file.data))
		t.hashTable.Load().Put(file.key, *file.entry)
		t.hashTable.Load().Keep(file.key, file.data)
	}
	return file, err
}

// fetch does all the I/O that an image needs. It leaves hashing and decoding to its consumer. fits reports whether there is memory
// for that many bytes, which limits prefetching. If there is none, the read fails.
func (t fileTree) fetch(request readRequest, fits func(bytes int64) bool) (readResult, error) {
	name := request.split.File(request.index)
	table, key, mark := t.tableOf(name)
	if table != nil {
		entry, known := table.Get(key)
		// The table can answer in two ways: with the hash alone, or with contents that it has kept.
		if known && request.goal == wantHash && fits(0) {
			return readResult{entry: &entry, mark: mark}, nil
		}
		data := table.Contents(key)
		if data != nil && fits(int64(len(data))) {
			return readResult{data: data, mark: mark}, nil
		}
	}
	// maxBytes is the largest size of an image file. A damaged archive counts as broken, since no retry would help.
	data, info, err := t.ReadIfFits(name, maxBytes, fits)
	if err != nil {
		return readResult{}, &FileError{File: name, Broken: errors.Is(err, archive.ErrDamaged), Err: err}
	}
	// A member of an archive has no info of its own. Its mark costs a further request, made only if Files watches the split.
	if info != nil {
		mark = listing.MarkOf(info)
	} else if request.split.files != nil {
		mark = listing.MarkAt(name)
	}
	return readResult{data: data, mark: mark, key: key}, nil
}

// forget makes the next read of a file go to the disk.
func (t fileTree) forget(file string) {
	if table, key, _ := t.tableOf(file); table != nil {
		table.Drop(key)
	}
}

// entryOf returns what the table of hashes records of a file: its hash, and whether it is a WebP image.
func entryOf(data []byte) filehash.Entry {
	kind, err := codec.Readable(data[:min(len(data), codec.SniffBytes)])
	return filehash.Entry{Hash: sha256.Sum256(data), WebP: err == nil && kind.Name == "WebP"}
}

// knownEntry returns the entry of a file in the table of hashes, if it has one.
func (t fileTree) knownEntry(file string) (filehash.Entry, bool) {
	table, key, _ := t.tableOf(file)
	if table == nil {
		return filehash.Entry{}, false
	}
	return table.Get(key)
}

// tableOf returns the table of file hashes, the key of a file in it, and the file's mark. All three are zero if there is no table,
// or if the file is missing.
func (t fileTree) tableOf(file string) (*filehash.Table, filehash.Key, listing.Mark) {
	var mark listing.Mark
	if t.hashTable != nil && t.hashTable.Load() != nil {
		// The gauge is told how long the request for the mark takes. That request reads 0 bytes.
		defer t.Gauge().Observe(time.Now(), 0)
		mark = listing.MarkAt(file)
	}
	if mark == (listing.Mark{}) {
		return nil, filehash.Key{}, mark
	}
	return t.hashTable.Load(), filehash.KeyOf(file, mark.Size, mark.Modified, mark.Changed, mark.Inode), mark
}

// readMarked returns the stored bytes of image i, and the mark that its file had then. The mark is zero for a pack.
func (s *Split) readMarked(i int) ([]byte, listing.Mark, error) {
	if tree, isFile := s.source().(fileTree); isFile {
		file, err := tree.takeOrFetch(readRequest{imageRef: imageRef{s, i}})
		return file.data, file.mark, err
	}
	data, err := s.source().read(s, i)
	return data, listing.Mark{}, err
}

// header reads only the beginning of the file, and nothing if the table of hashes has kept its contents.
func (t fileTree) header(s *Split, i int) (format string, size image.Point) {
	if table, key, _ := t.tableOf(s.File(i)); table != nil {
		if data := table.Contents(key); data != nil {
			return readHeader(bytes.NewReader(data))
		}
	}
	f, _, err := t.Open(s.File(i))
	if err != nil {
		return "", size
	}
	defer f.Close()
	return readHeader(f)
}

// readHeader returns the format and the size of an image file, or zero values if it is in no format that is read.
func readHeader(file io.Reader) (format string, size image.Point) {
	in := bufio.NewReader(file)
	head, _ := in.Peek(codec.SniffBytes) // A shorter file gives fewer bytes.
	if kind, err := codec.Readable(head); err == nil {
		format = kind.Name
		size, _ = kind.Size(in) // The size is zero if the header is damaged.
	}
	return format, size
}
