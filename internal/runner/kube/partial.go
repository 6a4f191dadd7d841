package kube

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"

	"github.com/metrixml/metrix/internal/storage/disk"
)

// This file is the receiving end of a copy of a folder that can be continued after a broken connection. The sender lists its files, each
// a File with a size and a hash. lacking returns the ranges of bytes that are still missing, each a Piece, and receive writes them.
// The two are repeated until nothing is lacking, so the last call of lacking verifies every file.

// lacking returns the pieces that a folder needs in order to hold exactly the given files. It creates missing files, empties files with
// wrong contents, and deletes all unlisted files. If nothing is lacking, the folder is synced.
func lacking(folder string, files []File) (pieces []Piece, err error) {
	wanted := map[string]bool{".": true} // files and their folders
	for _, f := range files {
		if !fs.ValidPath(f.Name) || !filepath.IsLocal(f.Name) || f.Bytes < 0 {
			return nil, fmt.Errorf("%q is no plain file below the folder", f.Name)
		}
		for name := f.Name; !wanted[name]; name = path.Dir(name) {
			wanted[name] = true
		}
	}
	if err := prune(folder, wanted); err != nil {
		return nil, err
	}
	for _, f := range files {
		kept, err := bytesPresent(folder, f)
		if err != nil {
			return nil, err
		}
		if kept < f.Bytes {
			pieces = append(pieces, Piece{Name: f.Name, From: kept, To: f.Bytes})
		}
	}
	if len(pieces) > 0 {
		return pieces, nil
	}
	for name := range wanted {
		err = errors.Join(err, disk.Sync(filepath.Join(folder, name)))
	}
	return nil, err
}

// prune makes a folder, and deletes all in it that is not wanted.
func prune(folder string, wanted map[string]bool) error {
	if err := os.MkdirAll(folder, 0o777); err != nil {
		return err
	}
	return fs.WalkDir(os.DirFS(folder), ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil || wanted[name] {
			return err
		}
		err = os.RemoveAll(filepath.Join(folder, name))
		if err == nil && d.IsDir() {
			return fs.SkipDir
		}
		return err
	})
}

// bytesPresent returns how many bytes of a file the folder already has. It creates a missing file, and empties a wrong one.
// The bytes of a partial file are verified once the rest has arrived.
func bytesPresent(folder string, f File) (int64, error) {
	file := filepath.Join(folder, f.Name)
	info, err := os.Stat(file)
	if err == nil && info.Size() < f.Bytes {
		return info.Size(), nil
	}
	if err == nil && info.Size() == f.Bytes {
		sum, err := checksum(folder, f.Name, f.Bytes)
		if err != nil || sum == f.SHA256 {
			return f.Bytes, err
		}
	}
	// The file is missing, is too long, or has the wrong hash.
	if err := os.MkdirAll(filepath.Dir(file), 0o777); err != nil {
		return 0, err
	}
	return 0, os.WriteFile(file, nil, 0o666)
}

// receive writes pieces that lacking has returned, whose bytes follow each other in the stream. It writes at their offsets, so it does no
// harm if the process of a broken connection still delivers the same bytes. The error is io.EOF if the stream ends early.
func receive(folder string, pieces []Piece, from io.Reader) error {
	if slices.ContainsFunc(pieces, func(p Piece) bool { return !filepath.IsLocal(p.Name) || p.From < 0 }) {
		return errors.New("a piece belongs to no file below the folder")
	}
	for _, p := range pieces {
		f, err := os.OpenFile(filepath.Join(folder, p.Name), os.O_WRONLY, 0)
		if err != nil {
			return err
		}
		_, err = io.CopyN(io.NewOffsetWriter(f, p.From), from, p.To-p.From)
		if err := errors.Join(err, f.Close()); err != nil {
			return err
		}
	}
	return nil
}
