package archive

import (
	"errors"
	"fmt"
	"io"
	"os"
	"sort"
	"sync/atomic"
)

// Joined reads the beginnings of many files as one file. It keeps at most as many files open as a Tree does, and is safe for
// concurrent use.
type Joined struct {
	paths []string
	ends  []int64 // ends has the offset at which each file ends in the joined file.
	files []atomic.Pointer[os.File]
	room  atomic.Int64 // room is the number of further files that may stay open.
}

// Join joins the first sizes[i] bytes of each file. It refuses a file that is shorter.
func Join(paths []string, sizes []int64) (*Joined, error) {
	j := &Joined{paths: paths, files: make([]atomic.Pointer[os.File], len(paths))}
	j.room.Store(maxOpenFiles())
	end := int64(0)
	for i, path := range paths {
		info, err := os.Stat(path)
		if err != nil {
			return nil, err
		}
		if info.Size() < sizes[i] || !info.Mode().IsRegular() {
			return nil, fmt.Errorf("%s has %d bytes, too few for its images; copy it again", path, info.Size())
		}
		end += sizes[i]
		j.ends = append(j.ends, end)
	}
	return j, nil
}

// ReadAt implements io.ReaderAt.
func (j *Joined) ReadAt(dst []byte, offset int64) (n int, err error) {
	for n < len(dst) && err == nil {
		at := offset + int64(n)
		i := sort.Search(len(j.ends), func(i int) bool { return j.ends[i] > at })
		if i == len(j.ends) {
			return n, io.EOF
		}
		piece := dst[n:][:min(int64(len(dst)-n), j.ends[i]-at)]
		if i > 0 {
			at -= j.ends[i-1]
		}
		var read int
		read, err = j.readFile(i, piece, at)
		n += read
	}
	return n, err
}

// readFile reads from file i. The file stays open while there is room; otherwise it is opened for each read.
func (j *Joined) readFile(i int, dst []byte, offset int64) (int, error) {
	if file := j.files[i].Load(); file != nil {
		return file.ReadAt(dst, offset)
	}
	file, err := os.Open(j.paths[i])
	if err != nil {
		return 0, err
	}
	if j.room.Load() > 0 && j.files[i].CompareAndSwap(nil, file) {
		j.room.Add(-1)
	} else {
		defer file.Close()
	}
	return file.ReadAt(dst, offset)
}

// Close closes the files, which must not be in use.
func (j *Joined) Close() (err error) {
	for i := range j.files {
		if file := j.files[i].Swap(nil); file != nil {
			err = errors.Join(err, file.Close())
		}
	}
	return err
}
