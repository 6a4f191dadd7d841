// Package featurecache caches on disk the features that a frozen network computes for images, so that they are computed once.
//
// The key of cached features covers everything that decides their bits: the network, the engine, the preprocessing and the images. So
// nothing is ever out of date, and whatever is damaged or missing is computed again. Rows caches features by image. Where the bits
// of an image can depend on the rest of its batch, a Store caches them by batch.
//
// A head search, which chooses a head for a frozen backbone by validation, uses Rows on onednn or xla, and other runs use a Store.
// A worker that joins gets the features from the others. The features of a head search on a sample stay in the output folder until
// the run ends (Saved).
package featurecache

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/numeric/dtype"
	"github.com/metrixml/metrix/internal/storage/disk"
	"github.com/metrixml/metrix/internal/storage/scratch"
)

// Most is the limit on the bytes of features that stay on this machine. Only Trim enforces it, so the cache may be larger in between.
const Most = 8 << 30

// Folder returns the folder of this machine in which runs cache features.
func Folder() string { return filepath.Join(scratch.Cache(), scratch.Features) }

// Store caches the features of one network, in a file for each block, which is one batch of images. A row is the features of one
// image. A nil Store keeps nothing.
type Store struct{ dir string }

// The file of a block has the magic, two zero bytes, the little-endian checksum of the rows, and the rows as float32.
const (
	magic            = "metrix features 1\n"
	checksumOffset   = len(magic) + 2              // The zero bytes make the rows begin at a multiple of 4.
	blockHeaderBytes = checksumOffset + crc32.Size // the number of bytes before the rows
)

// Open returns the store of one network, in a folder that may not exist yet. keyParts has all that decides the bits of
// the features, except the images. Its hash, together with the constant revision (rows.go), names the store's subfolder.
func Open(folder string, keyParts ...any) *Store {
	return &Store{filepath.Join(folder, hashedName(revision, keyParts))}
}

// hashedName returns a file name of 32 hexadecimal digits, from the hash of some values as they are printed.
func hashedName(parts ...any) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q", parts))
	return hex.EncodeToString(sum[:16])
}

// blockPath returns the file of the block whose images have the given content hashes, in this order.
func (s *Store) blockPath(imageHashes []string) string {
	return filepath.Join(s.dir, hashedName(imageHashes))
}

// Load fills rows with the features of a block of images, given their content hashes, and reports whether they are cached. rows must
// have the length of the block. A file of another length, or a damaged one, counts as missing.
func (s *Store) Load(rows []float32, imageHashes []string) bool {
	if s == nil {
		return false
	}
	path := s.blockPath(imageHashes)
	data, err := os.ReadFile(path)
	if err != nil || len(data) != blockHeaderBytes+4*len(rows) || string(data[:len(magic)]) != magic ||
		binary.LittleEndian.Uint32(data[checksumOffset:]) != checksum(data[blockHeaderBytes:]) {
		return false
	}
	copy(dtype.Bytes(rows), data[blockHeaderBytes:]) // dtype.Bytes is a view of the memory of rows, not a copy.
	now := time.Now()
	_ = os.Chtimes(path, now, now) // Mark the file as used, for Trim. A folder that cannot be written is not trimmed either.
	return true
}

// Save caches the rows of a block, given the content hashes of its images. It creates the folder, and fails rather than use up the
// disk's reserve of free space.
func (s *Store) Save(rows []float32, imageHashes []string) error {
	if s == nil {
		return nil
	}
	data := make([]byte, blockHeaderBytes, blockHeaderBytes+4*len(rows))
	copy(data, magic)
	data = append(data, dtype.Bytes(rows)...)
	binary.LittleEndian.PutUint32(data[checksumOffset:], checksum(data[blockHeaderBytes:]))
	return disk.WriteCached(s.blockPath(imageHashes), data)
}

// Trim deletes the least recently used files of features, until those of all networks in a folder take no more than limit bytes.
// Other files in the folder neither count nor are deleted.
func Trim(folder string, limit int64) (err error) {
	files := byLastUse(scratch.FeatureFiles(folder))
	var total int64
	for _, file := range files {
		total += file.info.Size()
	}
	excess := total - limit
	var freed int64
	for _, file := range files {
		if freed >= excess || err != nil {
			break
		}
		err = os.Remove(file.path)
		if err == nil {
			freed += file.info.Size()
		}
	}
	// This logs how much was deleted, and why. It logs nothing if freed is 0.
	scratch.SayFreed(freed, "features", folder, fmt.Sprintf("it keeps at most %d GiB of them", limit>>30))
	return err
}

// cacheFile is a file of features. Its modification time is that of its last use, since Load renews it.
type cacheFile struct {
	path string
	info fs.FileInfo
}

// byLastUse returns the regular files among the paths, the least recently used first.
func byLastUse(paths []string) (files []cacheFile) {
	for _, path := range paths {
		info, err := os.Lstat(path)
		if err == nil && info.Mode().IsRegular() {
			files = append(files, cacheFile{path, info})
		}
	}
	slices.SortFunc(files, func(a, b cacheFile) int { return a.info.ModTime().Compare(b.info.ModTime()) })
	return files
}

func checksum(rows []byte) uint32 { return crc32.Checksum(rows, crc32.MakeTable(crc32.Castagnoli)) }

// Preprocessing is the part of the cache's key that says how images are prepared. Its wording, with the fields that are always
// zero, is that of version 1 of the cache; any other wording would make the features that are cached already unreachable.
// For the same reason, Width, which is 0 for square inputs, appears only if it is set.
func Preprocessing(t *dataset.Transform) string {
	key := fmt.Sprintf("{Size:%d Resize:%d Scale:[0 0] Ratio:[0 0] Flip:0 Color:0 Erase:0 Mean:%v Std:%v Filter:%s Fit:%s Operations:0 Magnitude:0}",
		t.Size, t.Resize, t.Mean, t.Std, t.Filter, t.Fit)
	if t.Width > 0 {
		key += fmt.Sprint(" Width:", t.Width)
	}
	return key
}
