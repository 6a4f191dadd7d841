package checkpoint

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/metrixml/metrix/internal/message/progress"
	"github.com/metrixml/metrix/internal/storage/disk"
)

// ErrUnreadable says that the system has refused or failed a read, as without permission or after an I/O error. That says nothing
// about the content, so such a checkpoint may be intact. This package neither skips, replaces nor deletes it.
var ErrUnreadable = errors.New("cannot be read")

// Load reads the checkpoint in the folder and verifies every file's size and hash. The tensors are
// by group, as they were given to Save. An error is one sentence that names the folder and says
// what is wrong with it. It is ErrUnreadable if the checkpoint may be intact.
func Load(folder string) (Manifest, map[string][]Tensor, error) { return LoadInto(folder, nil) }

// LoadInto is like Load, but avoids a second copy of large tensors: a tensor with the name and length of a slice in dst is read
// into that slice. After an error the contents of dst are undefined.
func LoadInto(folder string, dst map[string][]float32) (Manifest, map[string][]Tensor, error) {
	groups := map[string][]Tensor{}
	m, err := read(folder, func(want File, path string) error {
		group := strings.TrimSuffix(filepath.Base(path), extension)
		return want.read(path, func(r io.Reader) (err error) {
			groups[group], err = readTensorsInto(r, want.Bytes, dst)
			return err
		})
	})
	if err != nil {
		return Manifest{}, nil, err
	}
	return m, groups, nil
}

// Verify checks the checkpoint in the folder as Load does, except that tensors are not kept: it
// needs no memory for them.
func Verify(folder string) (Manifest, error) { return read(folder, File.verify) }

// read returns the manifest of a checkpoint, after it has called check for every file that the manifest lists.
func read(folder string, check func(want File, path string) error) (Manifest, error) {
	m, err := readManifest(folder)
	if err != nil {
		return Manifest{}, fmt.Errorf("checkpoint: %s cannot be used: %w", folder, asPredicate(err))
	}
	for name, want := range m.Files {
		if err := check(want, filepath.Join(folder, name)); err != nil {
			return Manifest{}, fmt.Errorf("checkpoint: %s cannot be used: its file %s %w", folder, name, asPredicate(err))
		}
	}
	return m, nil
}

// verify checks the size and hash of the file at path against want.
func (want File) verify(path string) error {
	return want.read(path, func(r io.Reader) error {
		_, err := io.Copy(io.Discard, r)
		return err
	})
}

// read passes the content of the file at path to take, and checks its size and hash against want.
func (want File) read(path string, take func(r io.Reader) error) error {
	f, size, err := disk.Open(path)
	if err != nil {
		return err
	}
	defer f.Close() //nolint:errcheck // nothing was written
	if size != want.Bytes {
		return fmt.Errorf("is incomplete: it has %d bytes where the manifest says %d", size, want.Bytes)
	}
	hash := sha256.New()
	err = take(io.TeeReader(progress.Reading(f, filepath.Base(path), size), hash))
	if errors.As(err, new(*fs.PathError)) { // A file that cannot be read may be intact.
		return err
	}
	if err != nil {
		return fmt.Errorf("is corrupt: %w", err)
	}
	if got := hex.EncodeToString(hash.Sum(nil)); got != want.SHA256 {
		return fmt.Errorf("is corrupt: its SHA-256 starts with %.12s where the manifest says %.12s", got, want.SHA256)
	}
	return nil
}

// ReadFile reads the tensors of one safetensors file, such as pretrained weights.
func ReadFile(path string) ([]Tensor, error) {
	f, size, err := disk.Open(path)
	if err != nil {
		return nil, fmt.Errorf("checkpoint: %s %w", path, asPredicate(err))
	}
	defer f.Close() //nolint:errcheck // nothing was written
	tensors, err := ReadTensors(f, size)
	if errors.As(err, new(*fs.PathError)) {
		return nil, fmt.Errorf("checkpoint: %s %w", path, asPredicate(err))
	}
	if err != nil {
		return nil, fmt.Errorf("checkpoint: %s is not a usable safetensors file: %w", path, err)
	}
	return tensors, nil
}

// asPredicate rewords a file system error to continue a sentence about the file, as in "is missing". For the manifest, the sentence
// is about the checkpoint's folder. Other errors are returned unchanged.
func asPredicate(err error) error {
	var p *fs.PathError
	if !errors.As(err, &p) {
		return err
	}
	subject := ""
	if filepath.Base(p.Path) == manifestName {
		subject = "its " + manifestName + " "
	}
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%sis missing: %w", subject, fs.ErrNotExist)
	}
	if isFailedRead(err) {
		return fmt.Errorf("%s%w: %w", subject, ErrUnreadable, err)
	}
	return fmt.Errorf("%scannot be read: %w", subject, err)
}

// isFailedRead reports whether err is an error of the system that leaves open what is stored. The other errors of the system show that
// a file is missing, or is of the wrong kind.
func isFailedRead(err error) bool {
	code, ok := errors.AsType[syscall.Errno](err)
	return ok && code != syscall.ENOENT && code != syscall.ENOTDIR && code != syscall.EISDIR && code != syscall.ENAMETOOLONG
}
