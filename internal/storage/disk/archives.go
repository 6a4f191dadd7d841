package disk

import (
	"bytes"
	"fmt"
	"io"
)

// Archive names the kind of archive that starts with head, such as "a zip archive"; "" if it is none. A tar archive is known
// by its first 262 bytes.
func Archive(head []byte) string {
	for _, kind := range []struct {
		name, magic string
		at          int
	}{
		{"a zip archive", "PK\x03\x04", 0},
		{"a tar archive", "ustar", 257},
		{"a gzip archive", "\x1f\x8b\x08", 0},
		{"an xz archive", "\xfd7zXZ\x00", 0},
		{"a zstd archive", "\x28\xb5\x2f\xfd", 0},
		{"a 7z archive", "7z\xbc\xaf\x27\x1c", 0},
		{"a RAR archive", "Rar!\x1a\x07", 0},
	} {
		if len(head) > kind.at && bytes.HasPrefix(head[kind.at:], []byte(kind.magic)) {
			return kind.name
		}
	}
	return ""
}

// IsLFSPointer reports whether head starts the text that a clone without Git LFS has in place of a large file.
func IsLFSPointer(head []byte) bool { return bytes.HasPrefix(head, []byte("version https://git-lfs.")) }

// Head returns the first bytes of a plain file, enough to tell its kind; none if it cannot be read.
func Head(path string) []byte {
	f, _, err := Open(path)
	if err != nil {
		return nil
	}
	defer f.Close()
	head := make([]byte, 512)
	n, _ := io.ReadFull(f, head) // A shorter file gives fewer bytes.
	return head[:n]
}

// CheckPlain returns an error that says what a file is and what to do, if it is an archive or a Git LFS pointer.
func CheckPlain(path string) error {
	head := Head(path)
	if IsLFSPointer(head) {
		return fmt.Errorf("%s is a pointer of Git LFS in place of the file; fetch it with `git lfs pull`", path)
	}
	if kind := Archive(head); kind != "" {
		return fmt.Errorf("%s is %s; unpack it, and give what it contains", path, kind)
	}
	return nil
}
