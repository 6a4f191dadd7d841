package dircache

import (
	"io/fs"
	"os"
	"path/filepath"
	"sync/atomic"
)

// This file answers questions about paths from the cached listings (type folder). A nil *Scan has no listings.

// entry returns the cached listing that has a path, and the path's index in it. The listing is nil if there is none.
func (s *Scan) entry(name string) (*folder, int) {
	if s == nil {
		return nil, 0
	}
	name = s.absolute(name)
	parent := s.cache.get(filepath.Dir(name))
	if parent == nil {
		return nil, 0
	}
	index, _ := parent.find(filepath.Base(name))
	if index < 0 {
		return nil, 0
	}
	return parent, index
}

// Lacks reports whether the listings show that a path does not exist.
func (s *Scan) Lacks(name string) bool {
	if s == nil {
		return false
	}
	name = s.absolute(name)
	// The nearest folder above the path that has a cached listing decides. The path cannot exist if that folder certainly lacks
	// the next name on the way to it.
	for above := filepath.Dir(name); above != name; above = filepath.Dir(name) {
		if parent := s.cache.get(above); parent != nil {
			_, absent := parent.find(filepath.Base(name))
			return absent
		}
		name = above
	}
	return false
}

// The memo of an entry is one atomic word with what has been learnt about it since the listing. Bits 0 to 7 have the result of Sniff,
// and are valid if the flag sniffed is set. The high bits, which are those of fs.ModeType, have the type of a link's target, and are
// valid if the flag followed is set.
const (
	followed = 1 << (8 + iota)
	sniffed
)

// Type returns the type bits of what a path leads to, if a listing has the path. It follows each link only once.
func (s *Scan) Type(name string) (kind fs.FileMode, known bool) {
	parent, index := s.entry(name)
	// A path that no listing has is still known to be a folder if it was listed itself.
	if parent == nil {
		return fs.ModeDir, s != nil && s.cache.get(s.absolute(name)) != nil
	}
	e := &parent.entries[index]
	if e.kind != fs.ModeSymlink {
		return e.kind, true
	}
	if e.memo.Load()&followed == 0 && s.Err() == nil {
		if info, err := os.Stat(name); err == nil {
			e.memo.Or(followed | uint32(info.Mode().Type()))
		}
	}
	memo := e.memo.Load()
	return fs.FileMode(memo).Type(), memo&followed != 0
}

// Sniff returns the result of read, which classifies a file by its first bytes. For a listed file, the first successful result is
// cached, and read is not called again.
func (s *Scan) Sniff(name string, read func() (result byte, ok bool)) byte {
	memo := new(atomic.Uint32) // A file that is not listed gets a memo that nothing keeps.
	if parent, index := s.entry(name); parent != nil {
		memo = &parent.entries[index].memo
	}
	if memo.Load()&sniffed != 0 {
		return byte(memo.Load())
	}
	result, ok := read()
	if ok {
		memo.Or(sniffed | uint32(result))
	}
	return result
}

// ID identifies a folder, and is the same for all paths to it. The zero ID means unknown.
type ID struct{ device, inode uint64 }

// ID returns the ID of a folder.
func (s *Scan) ID(dir string) ID {
	if s != nil {
		if f := s.cache.get(s.absolute(dir)); f != nil {
			return f.id
		}
	}
	info, err := os.Stat(dir)
	if err != nil {
		return ID{}
	}
	return idOf(info)
}
