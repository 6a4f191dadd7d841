package formats

import (
	"errors"
	"io/fs"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/metrixml/metrix/dataset/internal/listing"
	"github.com/metrixml/metrix/dataset/internal/rows"
	"github.com/metrixml/metrix/internal/storage/archive"
	"github.com/metrixml/metrix/internal/storage/prefetch"
	"github.com/metrixml/metrix/internal/storage/textfile"
)

// sampleFiles reads the files beside some images, such as 0001.cls beside 0001.jpg, in the order of the images. On slow storage, it
// prefetches them.
type sampleFiles struct {
	tree       listing.FS
	root       string
	images     []string
	extensions []string // extensions of the files that will be read
	current    int      // the image of the latest call of read
	verbatim   bool     // whether to accept bytes that are not text

	pool   *prefetch.Pool[string, []byte] // reads the announced files in the background with fetch, and holds them by path
	window *prefetch.Window               // calls announce for the images ahead of current
}

// openSampleFiles returns the files of some images below root, which the caller closes. An empty extension names no file.
func (r *Request) openSampleFiles(root string, images []string, extensions ...string) *sampleFiles {
	f := &sampleFiles{tree: r.Tree, root: root, images: images, extensions: extensions, verbatim: r.Verbatim}
	f.pool = prefetch.NewPool(f.tree.Gauge(), archive.Readers(), f.fetch)
	f.window = prefetch.NewWindow(len(images), f.announce)
	return f
}

func (f *sampleFiles) close() { f.window.Close() }

// read returns the path and the text of the file beside image i that has an extension. The path is empty if there is no such file.
func (f *sampleFiles) read(i int, extension string) (file, text string, err error) {
	f.current = i
	if f.tree.Gauge().Slow() {
		f.window.Reach(i)
	}
	for _, file := range f.candidates(i, extension) {
		data, err := f.take(file)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		text, decodeErr := textfile.Decode(file, data)
		if err == nil && !f.verbatim { // An error of the read takes precedence.
			err = decodeErr
		}
		return file, strings.TrimSpace(text), err
	}
	return "", "", nil
}

// candidates returns the paths that a file of image i can have: with the image's name, or else with its key, which ends at the
// first dot. For a.left.jpg and the extension .cls, these are a.left.cls and a.cls.
func (f *sampleFiles) candidates(i int, extension string) []string {
	if extension == "" {
		return nil
	}
	image := f.images[i]
	key, _ := CutKey(image)
	paths := slices.Compact([]string{strings.TrimSuffix(image, path.Ext(image)), key})
	for k, stem := range paths {
		paths[k] = filepath.Join(f.root, stem+extension)
	}
	return paths
}

// take returns a file from the pool, or reads it now if it was not prefetched.
func (f *sampleFiles) take(file string) ([]byte, error) {
	if data, found := f.pool.Take(file); found {
		return data, nil
	}
	return f.tree.ReadFile(file, rows.MaxTableLine)
}

// fetch reads a file for the pool, if fits accepts its size.
func (f *sampleFiles) fetch(file string, fits func(int64) bool) ([]byte, error) {
	data, _, err := f.tree.ReadIfFits(file, rows.MaxTableLine, fits)
	return data, err
}

// announce prefetches the files of the images [lo, hi), except those that the listings show to be missing. It leaves out the
// images up to current, which the window still passes if the storage seemed fast when they were read.
func (f *sampleFiles) announce(lo, hi int) (release func()) {
	var files []string
	for i := max(lo, f.current+1); i < hi; i++ {
		for _, extension := range f.extensions {
			files = append(files, f.candidates(i, extension)...)
		}
	}
	return f.pool.Announce(slices.DeleteFunc(files, f.tree.Folders().Lacks))
}
