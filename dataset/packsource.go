package dataset

import (
	"context"
	"io"
	"path/filepath"
	"sort"

	"github.com/metrixml/metrix/dataset/internal/packfile"
	"github.com/metrixml/metrix/internal/message/errprefix"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/scratch"
	"github.com/metrixml/metrix/internal/storage/vfs"
)

// This file has what packs need for object stores: first for reading one, and from packToStore on for uploading one.
//
// A packWriter (packwrite.go) writes a pack. w.rows has the split and the index of each image, and w.images its offset and checksum in
// packfile.ImagesFile, the one file with all images. w.order lists the rows by offset, and w.size is the length of that file.

// packFile reads one file of a pack: a local file, or an object in a store, of which this machine caches parts.
type packFile = vfs.LargeFile

// openPackFile opens one file of the pack at dir, which is on a disk or in a bucket.
func openPackFile(dir, name string) (src packFile, size int64, err error) {
	return vfs.OpenLarge(context.Background(), dir, name)
}

// bucketReader returns the reader of the split's pack if the pack is in an object store, and nil otherwise.
func (s *Split) bucketReader() (r *bucket.Reader) {
	if p := s.pack(); p != nil {
		r, _ = p.packFile.(*bucket.Reader)
	}
	return r
}

// pack returns the encoded or raw pack that the split reads from, or nil.
func (s *Split) pack() *pack {
	if raw, ok := s.origin.(*rawPack); ok {
		return raw.pack
	}
	p, _ := s.origin.(*pack)
	return p
}

// LimitCache limits the bytes that this machine caches of a pack in an object store. Call it before any image is read.
// It does nothing for other sets.
func (s *Set) LimitCache(bytes int64) {
	if r := s.Train.bucketReader(); r != nil {
		r.Limit(bytes)
	}
}

// packToStore writes a pack to a folder of an object store, which must be empty. A store must know the size of an object
// before its upload. So a first pass only lays the images out, and they are read again for the upload. Only the index and any spool are
// written to this machine.
// A spool is a temporary file of the stored images, for a source that is slow to read in the order of the pack.
func packToStore(ctx context.Context, address string, w *packWriter) (err error) {
	store, err := bucket.Open(ctx, address)
	if err != nil {
		return err
	}
	defer store.Close() //nolint:errcheck // everything is written by then
	checkEmpty := func() error {
		files, err := store.List(ctx, "")
		if err == nil && len(files) > 0 {
			err = errprefix.Dataset.Errorf("pack: %s already exists; remove it or give another folder", address)
		}
		return err
	}
	if err := checkEmpty(); err != nil {
		return err
	}
	scratchFolder, err := scratch.NewFolder(scratch.Cache())
	if err != nil {
		return err
	}
	indexFolder := scratchFolder.Path
	defer scratchFolder.Remove()            //nolint:errcheck // it is in nobody's way
	defer func() { _ = w.spool.remove() }() // The spool's folder is removed in any case.
	// This first pass discards the images. It gives their offsets and total size, and writes the index to indexFolder.
	if err := w.write(ctx, io.Discard, indexFolder); err != nil {
		return err
	}
	if err := checkEmpty(); err != nil { // another command may have been faster
		return err
	}
	// Keeping 0 prefetches releases all that the upload leaves behind.
	defer w.keepNewestPrefetches(0)
	// The store reads the w.size bytes of the images through w.ReadAt.
	if err := store.PutFrom(ctx, packfile.ImagesFile, w, w.size); err != nil {
		return err
	}
	// The index follows in the order in which it was written, since its last file marks the pack as complete.
	for _, name := range w.indexFiles {
		if err := store.Put(ctx, name, filepath.Join(indexFolder, name)); err != nil {
			return err
		}
	}
	return nil
}

// ReadAt reads packfile.ImagesFile from the original images, after packWriter.write has laid it out. Through it, the store reads the
// file that it uploads, in several streams at once. A row is here an index in w.rows and w.images. It is safe for concurrent use.
func (w *packWriter) ReadAt(dst []byte, offset int64) (n int, err error) {
	for n < len(dst) {
		at := offset + int64(n)
		if at >= w.size {
			return n, io.EOF
		}
		// w.order lists the images by ascending offset, so this finds the one that holds the byte at: the last that does not begin after it.
		position := sort.Search(len(w.order), func(k int) bool { return w.images[w.order[k]].Offset > at }) - 1
		row := w.order[position]
		if at == w.images[row].Offset { // The stream has reached a new image.
			w.prefetchAfter(position)
		}
		data, err := w.reload(row)
		if err != nil {
			return n, err
		}
		n += copy(dst[n:], data[at-w.images[row].Offset:])
	}
	return n, nil
}

// prefetchAfter prefetches the next images for an upload stream that has reached the given position in w.order.
func (w *packWriter) prefetchAfter(position int) {
	// At every 32nd image, the next 32 are prefetched. An upload has several streams, and each leaves its last prefetch unfinished,
	// so only the newest ones are kept.
	const imagesAhead, maxPrefetches = 32, 16
	if position%imagesAhead != 0 || w.spool != nil { // With a spool, the upload does not read the original images.
		return
	}
	nextRows := w.order[position+1 : min(position+1+imagesAhead, len(w.order))]
	// pick selects these rows, and a pass is a list of images to be read. release gives up the prefetch and its memory.
	release := pass(pick(w.rows, nextRows)).prefetch(wantBytes)
	w.keepNewestPrefetches(maxPrefetches, release)
}

// keepNewestPrefetches records the release functions of further prefetches, and then releases all but the newest n prefetches.
func (w *packWriter) keepNewestPrefetches(n int, added ...func()) {
	w.releasesMu.Lock()
	defer w.releasesMu.Unlock()
	w.releases = append(w.releases, added...)
	for len(w.releases) > n {
		w.releases[0]()
		w.releases = w.releases[1:]
	}
}

// reload returns the stored bytes of an image. It keeps the last few, since each stream of an upload reads an image piece by piece.
// They are in w.recent, a ring whose position is w.reloads.
func (w *packWriter) reload(row int) (data []byte, err error) {
	for k := range w.recent {
		if r := w.recent[k].Load(); r != nil && r.row == row {
			return r.data, nil
		}
	}
	s, i := w.rows[row].split, w.rows[row].index
	// The bytes come from the spool if there is one, from the file for an encoded pack, and by decoding again for a raw pack.
	switch {
	case w.spool != nil:
		data, err = w.storedBytes(row)
	case w.Encoded:
		data, err = s.source().read(s, i)
	default:
		data, _, err = w.loadFromSet(row)
	}
	if err != nil {
		return nil, err
	}
	if !w.images[row].Matches(data) { // The index has the checksum from the first pass.
		return nil, errprefix.Dataset.Errorf("%s has changed while it was packed; repeat the command", s.File(i))
	}
	slot := w.reloads.Add(1) % uint32(len(w.recent))
	w.recent[slot].Store(&recentImage{row, data})
	return data, nil
}

// recentImage has the stored bytes of an image that reload has read recently.
type recentImage struct {
	row  int
	data []byte
}
