package archive

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/metrixml/metrix/internal/message/progress"
	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/disk"
	"github.com/metrixml/metrix/internal/storage/scratch"
)

// IsGzip reports whether a name has the extension of a compressed tar archive. Such an archive has no random access, so a Tree
// decompresses it to a temporary file.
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
	isSparse := h.PAXRecords["GNU.sparse.major"] != "" || h.PAXRecords["GNU.sparse.size"] != ""
	return h.Typeflag == tar.TypeReg && !isSparse
}

// openTar indexes an uncompressed tar file by its headers, unless the tree has adopted another process's index of it (Tree.Adopt).
// f is the opened archive.
func openTar(t *Tree, f *mount) (_ contents, err error) {
	if bytes.HasPrefix(disk.Head(f.path), []byte(gzipMagic)) {
		return nil, errGzipAsTar
	}
	var list *memberList
	if t.adoptedIndex != nil {
		list = t.adoptedIndex(f.info)
	}
	if list == nil {
		// headerReader reads the headers and seeks past the contents. keepLabel stores short label files in the index itself.
		totalKiB := int(f.info.Size() >> 10)
		advance := progress.Logged("KiB of "+usertext.Line(f.info.Name())+" listed", totalKiB)
		defer advance(totalKiB) // This completes the progress, since the padding at the file's end is not read.
		in := &headerReader{file: f.file, scan: t.Folders(), reportKiB: advance}
		list, err = listTar(in, in.position, keepLabel)
	}
	if err != nil {
		return nil, err
	}
	// The list is kept so that Tree.Indexes can pass it to other processes.
	f.members.Store(list)
	return list.contents(f)
}

// maxExpansion is how many times its size a gzip file may expand to, beyond MaxBytes.
const maxExpansion = 100

// openGzip decompresses a tar file to a temporary file, which takes the place of f.file, and indexes it on the way.
func openGzip(_ *Tree, f *mount) (contents, error) {
	compressed := f.file
	defer compressed.Close()
	z, err := gzip.NewReader(progress.Reading(compressed, f.info.Name(), f.info.Size()))
	if err != nil {
		return nil, damaged(err)
	}
	// The temporary file goes to the user's cache folder, or else to TMPDIR.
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
	_ = os.Remove(f.file.Name()) // The file's space is then freed however the process ends.
	in := &io.LimitedReader{R: z, N: MaxBytes + maxExpansion*f.info.Size()}
	// Whatever is read while the members are listed is also written to the temporary file.
	copied := &countingReader{Reader: io.TeeReader(in, scratch.Writer{File: f.file})}
	list, err := listTar(copied, copied.position, keepLabel)
	if err == nil {
		_, err = io.Copy(io.Discard, in) // Reading to the end verifies the checksum.
		err = damaged(err)
	}
	if in.N == 0 { // The limit has cut the stream off, which explains any other error.
		err = errExpands
	}
	if err != nil {
		return nil, err
	}
	return list.contents(f)
}
