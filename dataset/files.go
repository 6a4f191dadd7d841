package dataset

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync/atomic"

	"github.com/metrixml/metrix/dataset/internal/codec"
	"github.com/metrixml/metrix/dataset/internal/listing"
	"github.com/metrixml/metrix/dataset/internal/packfile"
	"github.com/metrixml/metrix/internal/message/progress"
	"github.com/metrixml/metrix/internal/numeric/parallel"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/filehash"
)

// Files tells whether machines have the same images under the paths of an index. It offers two checks:
//
//   - Identity is cheap, because it hashes the metadata of the files and reads none of them. If it is equal on two machines, they
//     use the same files, for example on a shared disk. Copies have different identities.
//   - Sums returns a hash of the contents of each file. The hashes are equal for copies, and for the pack of the files. Every file
//     is read once, which takes 25 s for 3 GB from a disk that gives 1 Gbit/s. A pack stores its hashes.
//
// Files also watches the images. Reading one through the set that NewFiles returns fails if its file has changed since the last
// Refresh, unless its content hash is still the same.
type Files struct {
	splits [2]*splitFiles // files of the training and the test split
}

// splitFiles has the metadata and the content hashes of the files of one split. A mark is the metadata of a file: its size, its
// times of modification and change, and its inode.
type splitFiles struct {
	split  *Split          // its field files points back to this struct
	marks  []listing.Mark  // metadata of each file at the last Refresh; nil for a pack
	hashes []atomic.Uint64 // content hash of each file, as shortHash returns it; 0 until it is known
}

const (
	// statWorkers is the number of files whose metadata are read at once: on a network disk, nearly all of the time is waiting.
	statWorkers = 32
	// hashers is the number of files that are hashed at once.
	hashers = 16
)

// NewFiles records the metadata of all image files. It also returns a copy of the set, which refuses files that change later.
// The copy shares the open files of set.
func NewFiles(ctx context.Context, set *Set) (*Set, *Files, error) {
	if set == nil {
		return nil, nil, errNoSet
	}
	// The copy gets its own two splits. Each points to its splitFiles, and asks it whether a file has changed (check).
	watched, train, test := *set, *set.Train, *set.Test
	watched.Train, watched.Test = &train, &test
	f := &Files{splits: [2]*splitFiles{{split: &train}, {split: &test}}}
	for _, files := range f.splits {
		files.split.files = files
		// Plain files and archives can change during a run, and are watched. A pack has checksums of its own.
		tree, isFileTree := files.split.source().(fileTree)
		// If ctx has a table of known file hashes, the files are looked up in it, so that they need not be read again.
		if table := filehash.From(ctx); isFileTree && table != nil {
			tree.hashTable = cmp.Or(tree.hashTable, new(atomic.Pointer[filehash.Table]))
			tree.hashTable.Store(table)
			files.split.origin = tree // tree is a copy of the split's source, and now replaces it.
		}
	}
	return &watched, f, f.Refresh(ctx)
}

// Refresh records the current metadata of the files, and forgets their content hashes. No image may be read meanwhile, since Refresh
// replaces the slices without a lock. A missing file gets the zero mark.
func (f *Files) Refresh(ctx context.Context) error {
	for _, files := range f.splits {
		files.hashes = make([]atomic.Uint64, len(files.split.Images))
		if _, isFileTree := files.split.source().(fileTree); !isFileTree {
			continue
		}
		files.marks = make([]listing.Mark, len(files.split.Images))
		countFound := progress.Begin(ctx, "files found", len(files.marks))
		err := parallel.Each(ctx, statWorkers, len(files.marks), func(i int) error {
			defer countFound(1)
			files.marks[i] = listing.MarkAt(files.split.File(i))
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// Identity returns a hash of the files' metadata, which is equal on two machines only if they use the same files.
// It is 0 if no inode is known, as in a pack.
func (f *Files) Identity() uint64 {
	h, hasInode := sha256.New(), false
	for _, files := range f.splits {
		for _, m := range files.marks {
			binary.Write(h, binary.LittleEndian, m) //nolint:errcheck // a hash takes everything
			hasInode = hasInode || m.Inode != 0
		}
	}
	if !hasInode {
		return 0
	}
	return shortHash(h.Sum(nil))
}

// Sums returns a content hash for each image, training images first: the first 48 bits of its file's SHA-256. The hash is 0 if the
// file cannot be read, or was written to before it was hashed. Only files whose hash is unknown are read. countDone is called once
// for each image, to report progress.
func (f *Files) Sums(ctx context.Context, countDone func()) ([]uint64, error) {
	unhashed := slices.DeleteFunc(everyImage(f.splits[0].split, f.splits[1].split), func(im imageRef) bool {
		return im.split.files.hashes[im.index].Load() != 0
	})
	for range f.Len() - len(unhashed) {
		countDone()
	}
	// readEach visits the images in parallel and prefetches them. With wantHash, a file is not read if the table of hashes knows it.
	err := unhashed.readEach(ctx, hashers, wantHash, func(k int) error {
		defer countDone()
		files, i := unhashed[k].split.files, unhashed[k].index
		// Persistently retries faults of the disk or the network. The hash stays 0 if the file cannot be read after all retries.
		_ = Persistently(ctx, func() error {
			sum, err := files.contentHash(i)
			files.hashes[i].CompareAndSwap(0, sum) // compareContents may have recorded a hash meanwhile, which stays.
			return err
		})
		return ctx.Err()
	})
	if err != nil {
		return nil, err
	}
	var all []uint64
	for _, files := range f.splits {
		for i := range files.hashes {
			all = append(all, files.hashes[i].Load())
		}
	}
	return all, nil
}

// Len is the number of images.
func (f *Files) Len() int { return len(f.splits[0].split.Images) + len(f.splits[1].split.Images) }

// Adopt takes over the result of Sums from another process that has read the same files. sums must have Len entries.
func (f *Files) Adopt(sums []uint64) {
	for _, files := range f.splits {
		for i := range files.hashes {
			files.hashes[i].Store(sums[i])
		}
		sums = sums[len(files.hashes):]
	}
}

// at converts an index in the result of Sums to the image's split and its index in that split.
func (f *Files) at(i int) (*splitFiles, int) {
	if n := len(f.splits[0].split.Images); i >= n {
		return f.splits[1], i - n
	}
	return f.splits[0], i
}

// File returns the path of an image, given its index in the result of Sums.
func (f *Files) File(i int) string {
	files, i := f.at(i)
	return files.split.File(i)
}

// Usable returns an error if an image cannot be used on this machine. i is its index in the result of Sums.
func (f *Files) Usable(i int) error {
	files, i := f.at(i)
	_, _, err := files.split.decodeFile(i, nil) // It needs no reusable buffers, and never replaces a broken image.
	return err
}

// contentHash returns the content hash of image i, or 0 if its file was written to since Refresh.
func (files *splitFiles) contentHash(i int) (_ uint64, err error) {
	var sum [sha256.Size]byte
	var mark listing.Mark
	if tree, isFileTree := files.split.source().(fileTree); isFileTree {
		sum, mark, err = tree.sumAndMark(files.split, i)
	} else {
		sum, err = files.split.source().sum(files.split, i)
	}
	// Unwritten compares only the size and the modification time, which a link or a chmod leaves as they are.
	wasWritten := files.marks != nil && !files.marks[i].Unwritten(mark)
	if err != nil || wasWritten {
		return 0, err
	}
	return shortHash(sum[:]), nil
}

var errChanged = errors.New("it has changed since training began; restore it, or start a new run")

// check returns errChanged if image i has changed since Refresh. data and mark are the contents and metadata that were just read.
// Touching a file or making a link to it does not change the image.
func (files *splitFiles) check(i int, data []byte, mark listing.Mark) error {
	// Nothing is compared if the split is not watched (files is nil), or if it is a pack.
	if files == nil || files.marks == nil {
		return nil
	}
	markIsKnown := mark != (listing.Mark{})
	if markIsKnown && mark == files.marks[i] {
		return nil
	}
	return files.compareContents(i, data, mark)
}

// checkBroken is like check, for data that cannot be decoded. It tells a changed file from one that was always broken. It compares
// the contents even if the mark is unchanged.
func (files *splitFiles) checkBroken(i int, data []byte) error {
	if files == nil || files.marks == nil {
		return nil
	}
	return files.compareContents(i, data, listing.MarkAt(files.split.File(i)))
}

// compareContents returns errChanged if data does not have the content hash of image i. If no hash is known yet and the file was not
// written to, it records the hash of data. A file that was written to before it was ever hashed counts as changed.
func (files *splitFiles) compareContents(i int, data []byte, mark listing.Mark) error {
	hash := sha256.Sum256(data)
	if files.hashes[i].Load() == 0 && files.marks[i].Unwritten(mark) {
		files.hashes[i].CompareAndSwap(0, shortHash(hash[:]))
	}
	if files.hashes[i].Load() != shortHash(hash[:]) {
		return errChanged
	}
	return nil
}

// shortHash returns the first 48 bits of a SHA-256. It never returns 0, which stands for an unknown hash.
func shortHash(sum []byte) uint64 { return max(1, binary.BigEndian.Uint64(sum)>>16) }

// The rest of this file needs no Files. It has a check of a single file, and the texts that identify the pixels of a single image.

// IsRepaired reports whether the file that caused the error can be used by now. For a file of a pack, it checks only that the file exists.
func (e *FileError) IsRepaired() bool {
	if name := filepath.Base(e.File); name == packfile.ImagesFile || name == packfile.AboutFile {
		return bucket.Is(e.File) || fileTree{}.IsFile(e.File)
	}
	// A split of this one image decodes it as a plain file.
	_, err := (&Split{Images: []Image{{Path: e.File}}}).Decode(0)
	return err == nil
}

// Sum identifies the pixels of image i without decoding them: by the hash of its file, and by the Delivery that Set.With applies.
// It is unrelated to the short hashes of Files.Sums.
// Files and their pack give the same text. It begins with the SHA-256 of the file, in hexadecimal.
func (s *Split) Sum(i int) (string, error) {
	sum, err := s.Stamp(i)
	// Raw packs of earlier releases laid all transparent images over white. A file is now laid over black if it would be blank on white.
	if pack, isRaw := s.origin.(*rawPack); isRaw && pack.allOnWhite && err == nil {
		sum += " on white" // Any of its images may have other pixels than its file.
	}
	return sum, err
}

// Stamp is Sum without regard to the background of a transparent image. It is part of the plans of stored indexes of embeddings,
// so its text must never change. The text ends with the Delivery: the stored side, whether libjpeg-turbo decodes, and whether images
// are rotated by their EXIF orientation, as in "9f86...0a08 256 true false".
func (s *Split) Stamp(i int) (string, error) {
	sum, err := s.source().sum(s, i)
	if err != nil {
		return "", err
	}
	stamp, delivery := hex.EncodeToString(sum[:]), s.decoder.delivery
	if box := s.Images[i].Box; !box.Empty() {
		stamp += box.String() // The image is this crop of its file.
	}
	// Version 0 of the pack format decoded lossy WebP files with too little contrast. The suffixes keep features that were cached
	// for those pixels apart from the features of correctly decoded images.
	pack, isRaw := s.origin.(*rawPack)
	switch {
	case isRaw && pack.isVersion0:
		stamp += " pack 0" // A pack of version 0 has other pixels for WebP files, whatever their names.
	case codec.IsWebP(s.Images[i].Path):
		stamp += " WebP" // Caches may hold the features of a pack of version 0 under the plain hash.
	}
	return fmt.Sprintf("%s %d %t %t", stamp, delivery.Store, delivery.Decoder == DecoderTurbo, delivery.ExifRotation == RotationOn), nil
}
