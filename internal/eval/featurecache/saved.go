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
// files of its own, and reads the files of all workers. Saved is safe for concurrent use, and a nil Saved keeps nothing.
//
// A block is the features of one batch of images. A file has the index and the rows of each of its blocks, and then a checksum. Its
// name is the prefix, the index of its first block and the checksum, as in 0123456789abcdef0123456789abcdef-000012-89abcdef.features.
type Saved struct {
	folder *parts.Folder
	prefix string // prefix of the names of the files for this network and these images
	sizes  []int  // number of values of each block

	mu         sync.Mutex
	pending    []byte    // blocks that are not written yet, in the format of a file
	flushBytes int       // size in bytes at which pending is written
	lastWrite  time.Time // time of the last write
}

const (
	savedSuffix   = ".features"
	indexBytes    = 4
	valueBytes    = 4 // A value of a row is a float32.
	checksumBytes = 4
	// A worker writes a file after savedEvery, after savedBytes, or after 1/savedParts of its share, whichever comes first. A killed
	// worker loses no more than that.
	savedEvery = time.Minute
	savedBytes = 64 << 20
	savedParts = 16
)

// OpenSaved opens a folder, on a disk or in a bucket, for blocks of the given sizes. workers is the number of workers that share
// the blocks. maker identifies the network and the images. Close must be called.
func OpenSaved(ctx context.Context, address string, sizes []int, workers int, maker ...any) (*Saved, error) {
	folder, err := parts.Open(ctx, address)
	if err != nil {
		return nil, err
	}
	bytes := 0
	for _, size := range sizes {
		bytes += valueBytes * size
	}
	share := bytes / workers
	return &Saved{
		folder: folder, prefix: hashedName(revision, maker), sizes: sizes,
		flushBytes: min(savedBytes, share/savedParts), lastWrite: time.Now(),
	}, nil
}

// Load calls put with each block that any worker has saved. It skips damaged files, whose blocks are then computed again.
func (s *Saved) Load(ctx context.Context, put func(block int, rows []float32)) error {
	names, failed := s.folder.Names(ctx)
	for _, file := range names {
		if !strings.HasPrefix(file, s.prefix) || !strings.HasSuffix(file, savedSuffix) || ctx.Err() != nil {
			continue
		}
		// A file is written once it reaches savedBytes, so it has at most one more block, its index and the checksum.
		data, err := s.folder.ReadAll(ctx, file, int64(savedBytes+valueBytes*slices.Max(s.sizes)+indexBytes+checksumBytes))
		failed = errors.Join(failed, err)
		if end := len(data) - checksumBytes; end > 0 && binary.LittleEndian.Uint32(data[end:]) == checksum(data[:end]) {
			readBlocks(data[:end], s.sizes, put)
		}
	}
	return failed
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
		copied := copy(dtype.Bytes(rows), data)
		data = data[copied:]
		put(block, rows)
	}
}

// Add takes a block, and writes a file if one is due.
func (s *Saved) Add(ctx context.Context, block int, rows []float32) error {
	if s == nil {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.pending = binary.LittleEndian.AppendUint32(s.pending, uint32(block))
	s.pending = append(s.pending, dtype.Bytes(rows)...)
	if len(s.pending) < s.flushBytes && time.Since(s.lastWrite) < savedEvery {
		return nil
	}
	return s.write(ctx)
}

// write writes the pending blocks as one file. It goes on for a while after ctx has ended, since the cause may be a preemption.
func (s *Saved) write(ctx context.Context) error {
	const patience = 10 * time.Second
	if len(s.pending) == 0 {
		return nil
	}
	// The timeout grows by a second for every 4 MiB.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), patience+time.Duration(len(s.pending)>>22)*time.Second)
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

// DeleteSaved deletes the saved features in a folder, including the files that a killed worker was writing.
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
