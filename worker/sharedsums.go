package worker

import (
	"context"
	"encoding/binary"
	"fmt"
	"os"
	"strconv"
	"time"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/storage/parts"
)

// Workers that have the same files, as on a shared disk, let one of them hash the images. That worker passes the hashes on in a file in
// the output folder, whose name includes the identity of the files. A worker that cannot use that folder hashes its images itself.
// The file has 8 little-endian bytes for each image. Package dataset and the file's name call these hashes sums.

// leastShared is the smallest number of images for which sharing the hashes is worth the wait.
const leastShared = 512

// sharedHashes is the file in the output folder that holds the image hashes.
type sharedHashes struct {
	folder *parts.Folder
	name   string
}

// mark returns the name of the file by which a worker shows that it is hashing.
func (s *sharedHashes) mark() string { return s.name + "-begun" }

// share returns when the images have their hashes, or when no other worker will provide them.
func (im *imageFiles) share(c *Config) {
	identity := im.Identity()
	// The identity is a hash of the files' metadata. It is 0 without inodes, and nothing then shows that two workers have the same files.
	if identity == 0 {
		return
	}
	folder, err := parts.Open(im.ctx, c.folder.Address(c.Out))
	if err != nil {
		return
	}
	s := &sharedHashes{folder, fmt.Sprintf(".shared-sums-%x-%s", identity, c.Data.Digest())}
	im.shared = s
	// Once elects one worker through the mark's file. The others wait while its state, the number of files hashed, keeps changing,
	// and adopt its hashes when they appear.
	once := parts.Once{
		Folder: folder, Mark: s.mark(), Owner: c.Name, Beat: 2 * time.Second,
		Done:  func(ctx context.Context) bool { return s.adopt(ctx, im.Files) },
		State: func() string { return fmt.Sprint(im.hashedCount.Load()) },
		Seen: func(state string) {
			hashedByOther, _ := strconv.ParseInt(state, 10, 64) // The count is only displayed, so an error does not matter.
			// hashedCount must grow at each call, so that this waiting worker does not seem to hang. If the hashing worker hangs, this
			// one takes over.
			im.hashedCount.Store(max(hashedByOther, im.hashedCount.Load()+1))
		},
	}
	err = once.Do(im.ctx, func() error {
		im.hashedCount.Store(0) // It may have another worker's count.
		hashes, err := im.Sums(im.ctx, func() { im.hashedCount.Add(1) })
		if err != nil {
			return err
		}
		return folder.Write(im.ctx, s.name, func(f *os.File) error { return binary.Write(f, binary.LittleEndian, hashes) })
	})
	if err != nil && im.ctx.Err() == nil {
		c.Logger.Info("the workers cannot share the hashes of the images, so each reads all", "error", err)
	}
}

// adopt gives files the hashes that another worker has written, and reports whether it found them.
func (s *sharedHashes) adopt(ctx context.Context, files *dataset.Files) bool {
	const hashBytes = 8
	size := hashBytes * files.Len()
	data, err := s.folder.ReadAll(ctx, s.name, int64(size))
	if err != nil || len(data) != size {
		return false
	}
	hashes := make([]uint64, files.Len())
	for i := range hashes {
		hashes[i] = binary.LittleEndian.Uint64(data[hashBytes*i:])
	}
	files.Adopt(hashes)
	return true
}

// remove deletes the file; s may be nil. A worker that joins later finds the hashes in a checkpoint, or computes them.
func (s *sharedHashes) remove() {
	if s == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	_ = s.folder.Remove(ctx, s.name, s.mark()) // A file that stays behind is still correct for these images.
	_ = s.folder.Close()
}
