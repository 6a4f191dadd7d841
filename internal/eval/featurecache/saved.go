package featurecache

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/metrixml/metrix/internal/numeric/dtype"
	"github.com/metrixml/metrix/internal/storage/disk"
	"github.com/metrixml/metrix/internal/storage/parts"
)

// Saved keeps the features of an unfinished run in its output folder, which outlasts the cache of a preempted machine. Each worker writes
// files of its own, and reads the files of all workers. Add and Load are safe for concurrent use, and Close must follow all other calls.
// A nil Saved keeps nothing, and allows Add and Close.
//
// A block is the features of one batch of images. A file has the index and the rows of each of its blocks, and then a checksum. Its
// name is the prefix, the index of its first block and the checksum, as in 0123456789abcdef0123456789abcdef-000012-89abcdef.features.
type Saved struct {
	folder *parts.Folder // the folder, on a disk or in a bucket
	prefix string        // prefix of the names of the files for this network and these images
	sizes  []int         // number of values of each block

	mu         sync.Mutex // guards the following fields
	pending    []byte     // blocks that are not written yet, in the format of a file
	flushBytes int        // size in bytes at which pending is written
	lastWrite  time.Time  // time of the last write
}

const (
	savedSuffix   = ".features"
	indexBytes    = 4 // The index of a block is a little-endian uint32, as is the checksum.
	valueBytes    = 4 // A value of a row is a float32.
	checksumBytes = 4
	// A worker writes a file after flushInterval, after maxFlushBytes, or after 1/flushesPerShare of its share of all features,
	// whichever comes first. A killed worker loses no more than that.
	flushInterval   = time.Minute
	maxFlushBytes   = 64 << 20
	flushesPerShare = 16
)

// OpenSaved opens a folder, on a disk or in a bucket, for blocks of the given sizes. workers is the number of workers that share
// the blocks. keyParts identifies the network and the images: its hash, with the cache's revision, is the prefix of the files.
// Close must be called.
func OpenSaved(ctx context.Context, address string, sizes []int, workers int, keyParts ...any) (*Saved, error) {
	folder, err := parts.Open(ctx, address)
	if err != nil {
		return nil, err
	}
	totalBytes := 0
	for _, size := range sizes {
		totalBytes += valueBytes * size
	}
	bytesPerWorker := totalBytes / workers
	return &Saved{
		folder: folder, prefix: hashedName(revision, keyParts), sizes: sizes,
		flushBytes: min(maxFlushBytes, bytesPerWorker/flushesPerShare), lastWrite: time.Now(),
	}, nil
}

// Load calls put with each block that any worker has saved. It skips damaged files, whose blocks are then computed again.
// It goes on after a file that cannot be read, and returns all such errors. A block may come more than once, and put may keep rows.
func (s *Saved) Load(ctx context.Context, put func(block int, rows []float32)) error {
	names, readErrs := s.folder.Names(ctx)
	for _, file := range names {
		if !strings.HasPrefix(file, s.prefix) || !strings.HasSuffix(file, savedSuffix) || ctx.Err() != nil {
			continue
		}
		// A file is written once it reaches maxFlushBytes, so it has at most one more block, its index and the checksum. That is the
		// limit for ReadAll.
		data, err := s.folder.ReadAll(ctx, file, int64(maxFlushBytes+valueBytes*slices.Max(s.sizes)+indexBytes+checksumBytes))
		readErrs = errors.Join(readErrs, err)
		if end := len(data) - checksumBytes; end > 0 && binary.LittleEndian.Uint32(data[end:]) == checksum(data[:end]) {
			readBlocks(data[:end], s.sizes, put)
		}
	}
	return readErrs
}

// readBlocks calls put with each block of a file. It stops at the first block whose index or length does not fit sizes.
func readBlocks(data []byte, sizes []int, put func(block int, rows []float32)) {
	for len(data) >= indexBytes {
		block := int(binary.LittleEndian.Uint32(data))
		data = data[indexBytes:]
		if block >= len(sizes) || len(data) < valueBytes*sizes[block] {
			return
		}
		rows := make([]float32, sizes[block])
		copied := copy(dtype.Bytes(rows), data) // dtype.Bytes is a view of the memory of rows, not a copy.
		data = data[copied:]
		put(block, rows)
	}
}

// Add copies the rows of the block with the given index, and writes a file if one is due. rows must have the size of that block.
func (s *Saved) Add(ctx context.Context, block int, rows []float32) error {
	if s == nil {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.pending = binary.LittleEndian.AppendUint32(s.pending, uint32(block))
	s.pending = append(s.pending, dtype.Bytes(rows)...)
	if len(s.pending) < s.flushBytes && time.Since(s.lastWrite) < flushInterval {
		return nil
	}
	return s.write(ctx)
}

// write writes the pending blocks as one file. It goes on for a while after ctx has ended, since the cause may be a preemption.
// The blocks are dropped even if it fails. The caller holds s.mu, or is Close.
func (s *Saved) write(ctx context.Context) error {
	const baseTimeout = 10 * time.Second
	if len(s.pending) == 0 {
		return nil
	}
	// The timeout grows by a second for every 4 MiB.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), baseTimeout+time.Duration(len(s.pending)>>22)*time.Second)
	defer cancel()
	crc := checksum(s.pending)
	data := binary.LittleEndian.AppendUint32(s.pending, crc)
	s.pending = nil
	s.lastWrite = time.Now()
	// The name has the index of the first block and the checksum, so the files of different workers do not collide.
	file := fmt.Sprintf("%s-%06d-%08x%s", s.prefix, binary.LittleEndian.Uint32(data), crc, savedSuffix)
	return s.folder.Write(ctx, file, func(f *os.File) error {
		_, err := f.Write(data)
		return err
	})
}

// Close writes the pending blocks, and closes the folder.
func (s *Saved) Close(ctx context.Context) error {
	if s == nil {
		return nil
	}
	return errors.Join(s.write(ctx), s.folder.Close())
}

// savedName matches the name of a file that Saved writes.
var savedName = regexp.MustCompile(`^[0-9a-f]{32}-[0-9]{6,}-[0-9a-f]{8}\` + savedSuffix + `$`)

// DeleteSaved deletes the saved features in a folder, including the temporary files that a killed worker was writing (disk.Unfinished).
// It also deletes the folder, if nothing else is in it.
func DeleteSaved(ctx context.Context, address string) error {
	folder, err := parts.Open(ctx, address)
	if err != nil {
		return err
	}
	names, err := folder.Names(ctx)
	isOtherFile := func(file string) bool { return !savedName.MatchString(file) && !disk.Unfinished(file) }
	saved := slices.DeleteFunc(names, isOtherFile)
	return errors.Join(err, folder.Discard(ctx, saved), folder.Close())
}
