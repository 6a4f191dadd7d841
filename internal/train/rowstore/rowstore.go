// Package rowstore keeps rows of floats in memory or in an unlinked temporary file.
package rowstore

import (
	"fmt"
	"os"
	"slices"

	"github.com/metrixml/metrix/internal/numeric/dtype"
)

// Store keeps rows of one width in memory or, if Dir names a folder, in a file there. The file is unlinked,
// so it disappears with the process, however that ends. Rows are read back bit for bit.
type Store struct {
	Dir   string
	width int // floats of a row
	data  []float32
	file  *os.File
}

// Reset forgets all rows and makes room for others, of width floats.
func (s *Store) Reset(width, rows int) {
	s.width = width
	if s.Dir == "" {
		s.data = slices.Grow(s.data[:0], rows*width)[:rows*width]
	}
}

// Width is the number of floats of a row.
func (s *Store) Width() int { return s.width }

// Put stores rows, the first of them at the index at.
func (s *Store) Put(at int, rows []float32) error {
	lo := at * s.width
	switch {
	case len(rows) == 0: // at need not be valid then
		return nil
	case s.Dir == "":
		copy(s.data[lo:lo+len(rows)], rows)
		return nil
	}
	if err := s.open(); err != nil {
		return err
	}
	if _, err := s.file.WriteAt(dtype.Bytes(rows), 4*int64(lo)); err != nil {
		return fmt.Errorf("spilling mixup inputs to %s: %w; worker --scratch names another folder", s.Dir, err)
	}
	return nil
}

// Get fills dst with rows, beginning at the index at.
func (s *Store) Get(dst []float32, at int) error {
	lo := at * s.width
	if s.Dir == "" {
		copy(dst, s.data[lo:lo+len(dst)])
		return nil
	}
	if _, err := s.file.ReadAt(dtype.Bytes(dst), 4*int64(lo)); err != nil {
		return fmt.Errorf("reading spilled mixup inputs from %s: %w", s.Dir, err)
	}
	return nil
}

// open creates the store's file, unless it is open already.
func (s *Store) open() error {
	if s.file != nil {
		return nil
	}
	err := os.MkdirAll(s.Dir, 0o777)
	if err == nil {
		s.file, err = os.CreateTemp(s.Dir, ".mixed-*")
	}
	if err == nil {
		err = os.Remove(s.file.Name())
	}
	if err != nil {
		return fmt.Errorf("creating a file for mixup inputs in %s: %w; worker --scratch names another folder", s.Dir, err)
	}
	return nil
}

// Close closes the file, which frees its space.
func (s *Store) Close() error {
	if s.file == nil {
		return nil
	}
	return s.file.Close()
}
