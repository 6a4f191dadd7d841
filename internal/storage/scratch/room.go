package scratch

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"syscall"
)

const (
	// mostReserve is the space that the cache leaves free on a disk. On a small disk, it leaves a quarter.
	mostReserve = 2 << 30
	// mostGrant bounds the bytes that a Budget allows between two looks at its disk, which other processes fill too.
	mostGrant = 32 << 20
)

// space is the free and total size that a file system reports, in bytes. It need not reflect a quota.
type space struct{ free, total int64 }

func (s space) reserve() int64 { return min(mostReserve, s.total/4) }

// spare is what the cache may still take.
func (s space) spare() int64 { return s.free - s.reserve() }

// CheckRoom returns an error if writing bytes more bytes to a folder of the cache would cut into the reserve of its disk.
func CheckRoom(dir string, bytes int64) error {
	s, known := spaceOf(nearestExisting(dir))
	if known && s.spare() < bytes {
		return fmt.Errorf("the disk of %s is nearly full, and the rest is kept for results; set XDG_CACHE_HOME to a larger one", dir)
	}
	return nil
}

// Budget is like CheckRoom for many small writes to Dir, and seldom asks the file system. Once it has refused a write, it refuses
// all later ones. It is safe for concurrent use.
type Budget struct {
	Dir string

	mu sync.Mutex
	// granted is how many more bytes may be written before the free space is checked again.
	granted int64
	ended   bool // ended says that all further writes are refused.
}

// Take reports whether the given number of bytes may be written, and counts them.
func (b *Budget) Take(bytes int64) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.granted < bytes && !b.ended {
		b.granted = max(bytes, mostGrant)
		if s, known := spaceOf(b.Dir); known {
			b.ended = s.spare() < bytes
			// Other processes take from the same spare space, so a grant is at most a sixteenth of it, unless this write needs more.
			b.granted = max(bytes, min(mostGrant, s.spare()/16))
		}
	}
	b.granted -= bytes
	return !b.ended
}

// End refuses all further writes, and reports whether writes were allowed until now.
func (b *Budget) End() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	wasAllowed := !b.ended
	b.ended = true
	return wasAllowed
}

// Full reports whether an error is due to a full disk or quota.
func Full(err error) bool { return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) }

// WithRoom calls write, which writes at or below a path. If the disk or the quota is full, it empties the cache there, and calls
// write again.
func WithRoom(path string, write func() error) error {
	err := write()
	if !Full(err) {
		return err
	}
	Free(path) // Even if Free finds nothing, another process may just have made room.
	return write()
}

// MakeRoom empties the cache (Free) if the quota of a folder is full, or most of its disk's reserve is gone. It precedes writes that
// cannot be repeated.
func MakeRoom(dir string) {
	s, known := spaceOf(dir)
	isReserveLow := known && s.free < s.reserve()/4
	// A quota need not show in the free space, so Probe tries a write.
	if isReserveLow || Full(Probe(dir)) {
		Free(dir)
	}
}

// nearestExisting returns a path, or else the nearest folder above it that exists.
func nearestExisting(path string) string {
	for path != filepath.Dir(path) {
		if _, err := os.Stat(path); err == nil {
			break
		}
		path = filepath.Dir(path)
	}
	return path
}
