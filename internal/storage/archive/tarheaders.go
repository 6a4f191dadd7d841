package archive

import (
	"archive/tar"
	"errors"
	"io"
	"path"
	"slices"
	"strings"

	"github.com/metrixml/metrix/internal/storage/dircache"
)

// listTar reads the headers of a tar file, which consists of blocks of tarBlock bytes. position returns the current offset in the
// file. makeEntry makes the list entry of a plain member, whose content it may read. It gets an entry that points into the file
// (inArchive), and may return that unchanged.
func listTar(in io.Reader, position func() int64, makeEntry func(m memberInfo, content io.Reader) (memberInfo, error)) (*memberList, error) {
	headers, list := tar.NewReader(in), &memberList{}
	indexOfName := map[string]int{} // for hard links
	end := int64(0)                 // the offset at which the last member's content ends
	for {
		h, err := headers.Next()
		// A whole file ends in a marker of zero blocks. An EOF before the first of them means that the file was cut between two members,
		// and is reported as damage below.
		if err == io.EOF && position() >= end+tarBlock {
			return list, nil
		}
		if err != nil && !errors.Is(err, tar.ErrInsecurePath) { // members.add refuses such a path, and names the member.
			return nil, damaged(err) // This is an ErrDamaged, unless the disk has caused the error.
		}
		end = position() // The content begins here, and the cases below add its size.
		name := strings.TrimPrefix(withSlashes(h.Name), "./")
		target, hasTarget := indexOfName[path.Clean(h.Linkname)]
		var m memberInfo
		// Folders and global headers get no entry. A plain member is a regular file that is not sparse. A hard link to an earlier
		// member repeats that member's entry. A member that is too large, or of any other kind, gets an entry with an error, so
		// that only reading it fails.
		switch {
		case h.Typeflag == tar.TypeDir || h.Typeflag == tar.TypeXGlobalHeader:
			continue
		case isPlain(h) && h.Size > MaxBytes:
			m = faultyMember(errTooLarge(h.Size))
			end += h.Size
		case isPlain(h):
			m, err = makeEntry(memberInfo{name: name, kind: inArchive, at: end, size: h.Size}, headers)
			if err != nil {
				return nil, err
			}
			end += h.Size
		case h.Typeflag == tar.TypeLink && hasTarget:
			m = list.get(target)
		default:
			m = faultyMember(errUnreadable(specialFile))
		}
		m.name = name
		if path.IsAbs(name) { // The name may have begun with ".//".
			m.name = withSlashes(h.Name)
		}
		indexOfName[path.Clean(m.name)] = len(list.entries)
		list.add(m)
	}
}

// keepLabel puts a short label file into the list, so that it needs no read of its own. It is a makeEntry for listTar, which
// gives the entry its name.
func keepLabel(m memberInfo, content io.Reader) (memberInfo, error) {
	if m.size > tarBlock || !slices.Contains([]string{".cls", ".json", ".txt"}, path.Ext(m.name)) {
		return m, nil
	}
	text := make([]byte, m.size)
	_, err := io.ReadFull(content, text)
	return memberInfo{text: string(text)}, damaged(err) // The zero kind says that the content is in text.
}

// countingReader is a reader that counts the bytes that were read. It gives listTar the position in a file that cannot seek.
type countingReader struct {
	io.Reader
	bytes int64
}

func (c *countingReader) Read(p []byte) (int, error) {
	n, err := c.Reader.Read(p)
	c.bytes += int64(n)
	return n, err
}

func (c *countingReader) position() int64 { return c.bytes }

// headerReader is a reader for the headers of a tar file, which seeks past the contents. One read of its buffer covers the end of an
// image, a label file and the header of the next image.
type headerReader struct {
	scan   *dircache.Scan // scan is the running scan of folders, whose cancellation ends the reading. It may be nil.
	file   io.ReaderAt
	at     int64  // at is the offset in file of the next byte to read.
	unread []byte // unread is the part of the buffer from at on.
	buffer [4 * tarBlock]byte
	// reportKiB receives the KiB that were read or skipped since its last call, for the display of progress.
	reportKiB func(kib int)
}

// Read serves p from the buffer, which it fills again once it is used up.
func (r *headerReader) Read(p []byte) (int, error) {
	if err := r.scan.Err(); err != nil {
		return 0, err
	}
	if len(r.unread) == 0 {
		n, err := r.file.ReadAt(r.buffer[:], r.at)
		if n == 0 {
			return 0, err
		}
		r.unread = r.buffer[:n]
	}
	n := copy(p, r.unread)
	r.skip(int64(n))
	return n, nil
}

// Seek only goes forward from the current position, as package tar does.
func (r *headerReader) Seek(offset int64, whence int) (int64, error) {
	if whence != io.SeekCurrent || offset < 0 {
		return 0, errors.ErrUnsupported
	}
	r.skip(offset)
	return r.at, nil
}

// skip moves n bytes forward, also beyond the end of the buffer, and reports the progress.
func (r *headerReader) skip(n int64) {
	kibBefore, kibAfter := r.at>>10, (r.at+n)>>10
	if kib := kibAfter - kibBefore; kib > 0 {
		r.reportKiB(int(kib))
	}
	r.at += n
	r.unread = r.unread[min(n, int64(len(r.unread))):]
}

func (r *headerReader) position() int64 { return r.at }
