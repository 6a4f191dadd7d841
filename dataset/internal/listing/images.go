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
	Tree FS     // Tree has the files, on a disk or in a bucket.
	Root string // Root is the folder of the dataset.

	Unread []string // Unread are the images in formats that have no decoder, relative to Root.
	Denied []string // Denied are the folders that the user may not read, relative to the root given to ListImages.
	Passed []string // Passed are the files that are no images and may hold labels, with their full paths.
}

// ListImages returns the images in the folder root/rel and its subfolders, and adds to Unread, Denied and Passed. rel and the
// returned paths are relative to root, with forward slashes, and rel is "." for root itself. root need not be s.Root.
func (s *Lister) ListImages(root, rel string) ([]string, error) {
	s.Tree.lookAhead(root, rel) // This only fills the cache of the scan with what listImages will ask for.
	return s.listImages(root, rel)
}

// listImages is the recursion of ListImages. It follows links to folders. A subfolder that may not be read is recorded and skipped,
// but for root itself that is an error.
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
	// If the folder takes long, its progress is logged.
	countListed := progress.Logged("entries of "+usertext.Line(filepath.Join(root, rel))+" listed", len(entries))
	for _, e := range entries {
		countListed(1)
		if Hidden(e.Name()) { // The name begins with a dot, or is one that file managers and archivers leave behind.
			continue
		}
		entryRel := path.Join(rel, e.Name())
		file := filepath.Join(root, filepath.FromSlash(entryRel))
		mayBeLink := !e.Type().IsRegular()
		if e.IsDir() || mayBeLink && s.Tree.IsFolder(file) {
			below, err := s.listImages(root, entryRel)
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
			paths = append(paths, entryRel)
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
	// An ID identifies a folder, by whatever path it is reached.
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

// Pass adds a file that is no image to s.Passed, if it may hold labels.
func (s *Lister) Pass(file string) {
	if name := filepath.Base(file); MayHoldLabels.MatchString(filepath.Ext(name)) && !Documentation.MatchString(name) && !Hidden(name) {
		s.Passed = append(s.Passed, file)
	}
}

// HoldsAnyImage reports whether there is an image below a folder, or a link to one. Unlike HoldsImages, which goes by names alone, it
// also recognises images without an extension.
// A folder that cannot be listed completely counts as holding some.
func (t FS) HoldsAnyImage(dir string) bool {
	// The names are tried first, since that opens no file. The final separator makes HoldsImages enter dir even if it is a link.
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
		// format is nil unless the extension is that of an image. Its Decode is nil if the format is known, but cannot be read.
		format := codec.Named(file)
		return format != nil, format != nil && format.Decode != nil
	}
	const noImage, unreadImage, readableImage = 0, 1, 2
	// Sniff caches the kind of each file. The callback's second result says that the kind may be cached, which it may not if the file
	// cannot be opened. Head then returns nil.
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

// nameTells reports whether the extension of a file says if it is an image: it is that of an image, or that of a usual label file.
func nameTells(file string) bool {
	return codec.Named(file) != nil || slices.Contains([]string{".cls", ".json", ".txt"}, filepath.Ext(file))
}
