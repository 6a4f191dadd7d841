package kube

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"strings"

	"github.com/metrixml/metrix/internal/storage/disk"
)

// Files travel to and from a pod in rounds, because a connection can break at any byte, also without an error. The sender lists the files
// with their checksums, the receiver finds the pieces that its folder lacks, and the sender writes those, one after the other. A copy is
// complete when it lacks nothing, so every byte of it was read back and verified. This file has the sender's side, and
// partial.go the receiver's.

// File is a file of a tree. If it grows after it was listed, as a log does, only the first Bytes count.
type File struct {
	Name   string // below the root, with slashes
	Bytes  int64
	SHA256 string
}

// Piece is the bytes [From, To) of a file.
type Piece struct {
	Name     string // as in File
	From, To int64
}

// bytesOf returns the total size of the pieces.
func bytesOf(pieces []Piece) (total int64) {
	for _, p := range pieces {
		total += p.To - p.From
	}
	return total
}

// tree is some files and folders below a root.
type tree struct {
	root  string
	names []string // the files and folders to copy, relative to root and with slashes
	// blank names empty files that the copy gets although root lacks them, such as the markers in the Hub's cache of files that a model
	// does not have.
	blank []string
}

// maxDepth limits the depth of a tree, whose links may form a loop.
const maxDepth = 32

// walk visits the files, by their paths below the root. It follows links, and leaves out hidden files, such as leases and .git.
func (t tree) walk(visit func(name string, size int64) error) error {
	// descend visits the file name, or all files in the folder name.
	var descend func(name string, depth int) error
	descend = func(name string, depth int) error {
		fullPath := filepath.Join(t.root, name)
		info, err := os.Stat(fullPath)
		switch {
		case err != nil:
			return err
		case info.Mode().IsRegular():
			return visit(name, info.Size())
		case !info.IsDir() || depth > maxDepth:
			return fmt.Errorf("%s cannot be copied: it is no plain file, or its links form a loop", fullPath)
		}
		entries, err := os.ReadDir(fullPath)
		for i := 0; i < len(entries) && err == nil; i++ {
			if !strings.HasPrefix(entries[i].Name(), ".") {
				err = descend(path.Join(name, entries[i].Name()), depth+1)
			}
		}
		return err
	}
	for _, name := range t.names {
		if err := descend(name, 0); err != nil {
			return err
		}
	}
	return nil
}

// totalBytes returns the size of all files of the tree.
func (t tree) totalBytes() (total int64, err error) {
	err = t.walk(func(_ string, size int64) error {
		total += size
		return nil
	})
	return total, err
}

// list returns the files with their checksums, for which it reads them all. The blank files come last.
func (t tree) list() (files []File, err error) {
	err = t.walk(func(name string, size int64) error {
		sum, err := checksum(t.root, name, size)
		files = append(files, File{name, size, sum})
		return err
	})
	for _, name := range t.blank {
		files = append(files, File{name, 0, fmt.Sprintf("%x", sha256.Sum256(nil))})
	}
	return files, err
}

// checksum returns the SHA-256 of the first size bytes of a file below a root, in hexadecimal.
func checksum(root, name string, size int64) (string, error) {
	h := sha256.New()
	err := sendPiece(h, root, Piece{name, 0, size})
	return fmt.Sprintf("%x", h.Sum(nil)), err
}

// send writes the bytes of pieces of the files below a root, with nothing between them. The receiver must have the same list of pieces.
func send(to io.Writer, root string, pieces []Piece) error {
	for _, p := range pieces {
		if err := sendPiece(to, root, p); err != nil {
			return err
		}
	}
	return nil
}

// sendPiece writes the bytes of one piece. It fails if the file no longer has them all.
func sendPiece(to io.Writer, root string, p Piece) error {
	f, _, err := disk.Open(filepath.Join(root, p.Name)) // It refuses anything but a plain file, such as a pipe, which would block.
	if err != nil {
		return err
	}
	defer f.Close()
	_, err = io.CopyN(to, io.NewSectionReader(f, p.From, p.To-p.From), p.To-p.From)
	if errors.Is(err, io.EOF) {
		return fmt.Errorf("%s has become shorter while it was read", f.Name())
	}
	return err
}
