package dataset

import (
	"cmp"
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

// packFile reads one file of a pack: a local file, or an object in a store, of which this machine caches parts.
type packFile = vfs.LargeFile

// openSource opens one file of the pack in dir.
func openSource(dir, name string) (src packFile, size int64, err error) {
	return vfs.OpenLarge(context.Background(), dir, name)
}

// remote returns the reader of the split's pack if the pack is in an object store, and nil otherwise.
func (s *Split) remote() (r *bucket.Reader) {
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
func (s *Set) LimitCache(bytes int64) {
	if r := s.Train.remote(); r != nil {
		r.Limit(bytes)
	}
}

// packToStore writes a pack to a folder of an object store, which must be empty. A store must know the size of an object
// first, so the images are read again for the upload, and only the index and any spool are written to this machine.
// A spool is a temporary file of the stored images, for a source that is slow to read in the order of the pack.
func packToStore(ctx context.Context, address string, w *packWriter) (err error) {
	to, err := bucket.Open(ctx, address)
	if err != nil {
		return err
	}
	defer to.Close() //nolint:errcheck // everything is written by then
	empty := func() error {
		files, err := to.List(ctx, "")
		if err == nil && len(files) > 0 {
			err = errprefix.Dataset.Errorf("pack: %s already exists; remove it or give another folder", address)
		}
		return err
	}
	if err := empty(); err != nil {
		return err
	}
	folder, err := scratch.NewFolder(scratch.Cache())
	if err != nil {
		return err
	}
	temp := folder.Path
	defer folder.Remove()                   //nolint:errcheck // it is in nobody's way
	defer func() { _ = w.spool.remove() }() // The spool's folder is removed in any case.
	// This first pass discards the images. It gives their offsets and total size, and writes the index to temp.
	if err := w.write(ctx, io.Discard, temp); err != nil {
		return err
	}
	if err := empty(); err != nil { // another command may have been faster
		return err
	}
	// This releases all prefetches that the upload leaves behind.
	defer w.keepNewest(0)
	if err := to.PutFrom(ctx, packfile.ImagesFile, w, w.size); err != nil {
		return err
	}
	for _, name := range w.indexFiles {
		if err := to.Put(ctx, name, filepath.Join(temp, name)); err != nil {
			return err
		}
	}
	return nil
}

// ReadAt reads packfile.ImagesFile from the original images, after write has laid it out. It is safe for concurrent use.
func (w *packWriter) ReadAt(dst []byte, offset int64) (n int, err error) {
	for n < len(dst) {
		at := offset + int64(n)
		if at >= w.size {
			return n, io.EOF
		}
		// w.order lists the images by ascending offset, so this finds the one that holds the byte at.
		place := sort.Search(len(w.order), func(k int) bool { return w.images[w.order[k]].Offset > at }) - 1
		image := w.order[place]
		if at == w.images[image].Offset {
			w.prefetchAfter(place)
		}
		data, err := w.reload(image)
		if err != nil {
			return n, err
		}
		n += copy(dst[n:], data[at-w.images[image].Offset:])
	}
	return n, nil
}

// prefetchAfter prefetches the next images for an upload stream that has reached the given index of w.order.
func (w *packWriter) prefetchAfter(place int) {
	// At every 32nd image, the next 32 are prefetched. An upload has several streams, and each leaves its last list unfinished,
	// so only the newest mostLists lists are kept.
	const images, mostLists = 32, 16
	if place%images != 0 || w.spool != nil {
		return
	}
	release := pass(pick(w.rows, w.order[place+1:min(place+1+images, len(w.order))])).prefetch(false)
	w.keepNewest(mostLists, release)
}

// keepNewest records the release functions of further prefetches, and calls all but the newest ones, whose number is given.
func (w *packWriter) keepNewest(newest int, added ...func()) {
	w.announcing.Lock()
	defer w.announcing.Unlock()
	w.releases = append(w.releases, added...)
	for len(w.releases) > newest {
		w.releases[0]()
		w.releases = w.releases[1:]
	}
}

// reload returns the stored bytes of an image. It keeps the last few, since each stream of an upload reads an image piece by piece.
func (w *packWriter) reload(image int) (data []byte, err error) {
	for k := range w.recent {
		if r := w.recent[k].Load(); r != nil && r.image == image {
			return r.data, nil
		}
	}
	s, i := w.rows[image].split, w.rows[image].index
	// The bytes come from the spool if there is one, from the file for an encoded pack, and by decoding again for a raw pack.
	switch {
	case w.spool != nil:
		data, err = w.fetch(image)
	case w.Encoded:
		data, err = s.source().read(s, i)
	default:
		data, _, err = w.load(image)
	}
	if err != nil || !w.images[image].Matches(data) {
		return nil, cmp.Or(err, errprefix.Dataset.Errorf("%s has changed while it was packed; repeat the command", s.File(i)))
	}
	w.recent[w.reloads.Add(1)%uint32(len(w.recent))].Store(&reloaded{image, data})
	return data, nil
}

// reloaded has the stored bytes of an image that reload has read recently.
type reloaded struct {
	image int
	data  []byte
}
