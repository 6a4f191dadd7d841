package archive

import (
	"archive/tar"
	"bytes"
	"cmp"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/metrixml/metrix/internal/progress"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/disk"
)

// IsGzip reports whether a name is that of a compressed tar archive. It has no random access, so a Tree decompresses it to a
// temporary file.
func IsGzip(name string) bool {
	name = strings.ToLower(filepath.Base(name))
	return strings.HasSuffix(name, ".tar.gz") || strings.HasSuffix(name, ".tgz")
}

const (
	gzipMagic   = "\x1f\x8b\x08"
	tarBlock    = 512 // bytes
	specialFile = "a symbolic link or a special file"
)

var (
	errGzipAsTar = errors.New("it is compressed with gzip; rename it to end in .tar.gz")
	errExpands   = fmt.Errorf("it expands to more than the limit of %d times its size; unpack it", maxExpansion)
)

// isPlain reports whether the bytes of a member follow its header as they are.
func isPlain(h *tar.Header) bool {
	return h.Typeflag == tar.TypeReg && h.PAXRecords["GNU.sparse.major"]+h.PAXRecords["GNU.sparse.size"] == ""
}

func openTar(_ *Tree, f *mount) (contents, error) {
	if bytes.HasPrefix(disk.Head(f.path), []byte(gzipMagic)) {
		return nil, errGzipAsTar
	}
	return indexTar(f.file, f)
}

// maxExpansion is how many times its size a gzip file may expand to, beyond MaxBytes.
const maxExpansion = 100

func openGzip(_ *Tree, f *mount) (contents, error) {
	defer f.file.Close()
	z, err := gzip.NewReader(progress.Reading(f.file, f.info.Name(), f.info.Size()))
	if err != nil {
		return nil, damaged(err)
	}
	f.file, err = os.CreateTemp(bucket.Cache(), "tar-")
	if err != nil {
		f.file, err = os.CreateTemp("", "metrix-tar-")
	}
	if errors.Is(err, syscall.EMFILE) {
		return nil, fmt.Errorf("%w; each gzip archive keeps a file open, so raise `ulimit -n` or decompress the shards with gunzip", err)
	}
	if err != nil {
		return nil, err
	}
	_ = os.Remove(f.file.Name()) // its space is freed however the process ends
	in := &io.LimitedReader{R: z, N: MaxBytes + maxExpansion*f.info.Size()}
	all, err := indexTar(io.TeeReader(in, f.file), f)
	if err == nil {
		_, err = io.Copy(io.Discard, in) // up to the checksum
		err = damaged(err)
	}
	if in.N == 0 {
		err = errExpands
	}
	return all, err
}

// indexTar reads the headers of an archive from in, which advances the position of f.file, where the members are read later.
func indexTar(in io.Reader, f *mount) (contents, error) {
	all, headers := newMembers(), tar.NewReader(in)
	for end := int64(0); ; {
		h, err := headers.Next()
		at, failed := f.file.Seek(0, io.SeekCurrent)
		if err == io.EOF && at >= end+tarBlock { // otherwise it was cut between two members
			return all, nil
		}
		if err = cmp.Or(err, failed); err != nil && !errors.Is(err, tar.ErrInsecurePath) { // add names the member
			return nil, damaged(err)
		}
		size, open := h.Size, unreadable(specialFile)
		switch end = at; {
		case h.Typeflag == tar.TypeDir || h.Typeflag == tar.TypeXGlobalHeader:
			continue
		case isPlain(h):
			end += size
			open = func() (io.ReadCloser, int64, error) { return io.NopCloser(io.NewSectionReader(f, at, size)), size, nil }
		case h.Typeflag == tar.TypeLink:
			if target := all[path.Clean(h.Linkname)]; target != nil {
				size, open = target.size, target.open
			}
		}
		if err := all.add(withSlashes(h.Name), size, open); err != nil {
			return nil, err
		}
	}
}
