package listing

import (
	"errors"
	"io/fs"
	"path"
	"path/filepath"
	"regexp"
	"slices"

	"github.com/metrixml/metrix/dataset/internal/codec"
	"github.com/metrixml/metrix/internal/message/errprefix"
	"github.com/metrixml/metrix/internal/message/progress"
	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/internal/storage/dircache"
)

// Lister lists images, and remembers the files that it passes over.
type Lister struct {
	Tree FS
	Root string

	Unread []string // Unread are the images in formats that are not read, below Root.
	Denied []string // Denied are the folders that the user may not read.
	Passed []string // Passed are the other files that may hold labels.
}

// ListImages returns the images at and below rel, relative to root, and notes those that cannot be read.
// root need not be s.Root, to which the paths in Unread are relative.
func (s *Lister) ListImages(root, rel string) ([]string, error) {
	s.Tree.lookAhead(root, rel)
	return s.listImages(root, rel)
}

func (s *Lister) listImages(root, rel string) ([]string, error) {
	if link := s.Tree.linkCycle(root, rel); link != "" {
		return nil, errprefix.Dataset.Errorf("%s leads back to %s; remove this link", filepath.Join(root, rel), link)
	}
	entries, err := s.Tree.ReadDir(filepath.Join(root, rel))
	if rel != "." && errors.Is(err, fs.ErrPermission) {
		s.Denied = append(s.Denied, rel)
		return nil, nil
	}
	if err != nil {
		return nil, errprefix.Dataset.Errorf("list %s: %w", filepath.Join(root, rel), err)
	}
	var paths []string
	listed := progress.Logged("entries of "+usertext.Line(filepath.Join(root, rel))+" listed", len(entries))
	for _, e := range entries {
		listed(1)
		if Hidden(e.Name()) {
			continue
		}
		p := path.Join(rel, e.Name())
		file := filepath.Join(root, filepath.FromSlash(p))
		mayBeLink := !e.Type().IsRegular()
		if e.IsDir() || mayBeLink && s.Tree.IsFolder(file) {
			below, err := s.listImages(root, p)
			if err != nil {
				return nil, err
			}
			paths = append(paths, below...)
			continue
		}
		isImage, readable := s.Tree.IsImage(file)
		switch {
		case !isImage:
			s.Pass(file)
		case readable:
			paths = append(paths, p)
		default:
			belowRoot, err := filepath.Rel(s.Root, file)
			if err != nil {
				return nil, err
			}
			s.Unread = append(s.Unread, filepath.ToSlash(belowRoot))
		}
	}
	return paths, nil
}

// linkCycle returns the folder above root/rel that root/rel is a link to, or "" if there is no such cycle.
func (t FS) linkCycle(root, rel string) string {
	here := t.Folders().ID(filepath.Join(root, rel))
	if here == (dircache.ID{}) { // The identity of the folder is unknown.
		return ""
	}
	for rel != "." {
		rel = path.Dir(rel)
		above := filepath.Join(root, rel)
		if t.Folders().ID(above) == here {
			return above
		}
	}
	return ""
}

// MayHoldLabels and Documentation match the names of two kinds of files that are not images.
var (
	MayHoldLabels = regexp.MustCompile(`(?i)\.(csv|tsv|jsonl?|ndjson|parquet|arrow|cls|txt|xml|xlsx?|mat)$`)
	Documentation = regexp.MustCompile(`(?i)^(readme|licen[cs]e|copying|notice|dataset_info)`)
)

// Pass records a file that is no image, if it may hold labels.
func (s *Lister) Pass(file string) {
	if name := filepath.Base(file); MayHoldLabels.MatchString(filepath.Ext(name)) && !Documentation.MatchString(name) && !Hidden(name) {
		s.Passed = append(s.Passed, file)
	}
}

// HoldsAnyImage is like HoldsImages for a folder or a link to one, but also recognises images without an extension.
// A folder that cannot be listed completely counts as holding some.
func (t FS) HoldsAnyImage(dir string) bool {
	if t.HoldsImages(dir + string(filepath.Separator)) {
		return true
	}
	below := Lister{Tree: t, Root: dir}
	paths, err := below.ListImages(dir, ".")
	return err != nil || len(paths)+len(below.Denied) > 0
}

// IsImage tells by the name of a file, or else by its first bytes, whether it is an image, and whether its format is read.
func (t FS) IsImage(file string) (is, readable bool) {
	if nameTells(file) {
		format := codec.Named(file)
		return format != nil, format != nil && format.Decode != nil
	}
	const noImage, unreadImage, readableImage = 0, 1, 2
	// The scan caches the kind of each file. The second result says that the answer is valid, which it is not for an unreadable file.
	kind := t.Folders().Sniff(file, func() (byte, bool) {
		head := t.Head(file)
		switch format := codec.Sniff(head); {
		case format == nil:
			return noImage, head != nil
		case format.Decode == nil:
			return unreadImage, true
		}
		return readableImage, true
	})
	return kind != noImage, kind == readableImage
}

// nameTells reports whether the name of a file says if it is an image.
func nameTells(file string) bool {
	return codec.Named(file) != nil || slices.Contains([]string{".cls", ".json", ".txt"}, filepath.Ext(file))
}
