package archive

import (
	"archive/zip"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// encryptedFlag is the bit of a member's flags that marks it as encrypted.
const encryptedFlag = 1

// openZip indexes a zip file by its central directory. It refuses split and encrypted zips, and other methods than Store and Deflate.
func openZip(t *Tree, f *mount) (contents, error) {
	firstPart := strings.TrimSuffix(f.path, filepath.Ext(f.path)) + ".z01"
	_, err := os.Stat(firstPart)
	if err == nil {
		return nil, fmt.Errorf("it is the last part of a split zip that begins with %s; join the parts with `zip -s 0 THIS.zip --out WHOLE.zip`, or unpack them",
			filepath.Base(firstPart))
	}
	z, err := zip.NewReader(f, f.info.Size())
	if err != nil && !errors.Is(err, zip.ErrInsecurePath) { // members.add refuses such a path, and names the member.
		return nil, damaged(err)
	}
	names, err := t.zipNames(z.File)
	if err != nil {
		return nil, err
	}
	all := newMembers()
	for i, name := range names {
		file := z.File[i]
		open := func() (io.ReadCloser, int64, error) {
			r, err := file.Open()
			return r, int64(file.UncompressedSize64), damaged(err)
		}
		switch {
		case file.Mode().IsDir() || strings.HasSuffix(name, "/"):
			continue
		case file.Flags&encryptedFlag != 0 || file.Method != zip.Store && file.Method != zip.Deflate:
			return nil, fmt.Errorf("the member %q is encrypted, or compressed with another method than Deflate; unpack the archive", name)
		case file.Mode()&fs.ModeSymlink != 0:
			open = unreadable("a symbolic link")
		}
		if err := all.add(name, int64(file.UncompressedSize64), open); err != nil {
			return nil, err
		}
	}
	return all, nil
}
