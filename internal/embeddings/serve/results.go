package serve

import (
	"bytes"
	"cmp"
	_ "embed"
	"fmt"
	"html/template"
	"io"
	"os"
	"strings"

	"github.com/metrixml/metrix/internal/embeddings/vectors"
	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/internal/storage/archive"
	"github.com/metrixml/metrix/internal/storage/disk"
)

//go:embed search.tmpl.html
var searchTemplate string

// Results are the results of the searches for a list of query images.
type Results struct {
	Index   string  `json:"index"`
	Images  int     `json:"images"`
	Root    string  `json:"root"`
	Results []Found `json:"results"`
}

// ReadQuery reads a query image from a file or a pipe, within the limit that the images of a dataset have.
func ReadQuery(file string) ([]byte, error) {
	f, err := os.Open(file)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	tooLarge := fmt.Errorf("%s cannot be used: it is larger than %d MiB, the limit of an image file", file, archive.MaxBytes>>20)
	if info.Size() > archive.MaxBytes {
		return nil, tooLarge
	}
	data, err := io.ReadAll(io.LimitReader(f, archive.MaxBytes+1))
	if len(data) > archive.MaxBytes {
		return nil, tooLarge
	}
	return data, err
}

// WritePage writes the results as a self-contained HTML page with thumbnails.
func (r Results) WritePage(path string, index *vectors.Set) error {
	images, err := OpenImages(&index.Table)
	if err != nil {
		return err
	}
	defer images.Close()
	page := template.Must(template.New("search").Funcs(template.FuncMap{
		"count": usertext.Count,
		"query": func(file string) template.URL {
			data, err := ReadQuery(file)
			if err != nil {
				return ""
			}
			return DataURL(images.Decode(data))
		},
		"dataURL": func(i int) template.URL { return DataURL(images.Image(i)) },
		"cell":    func(text string) string { return cmp.Or(strings.Join(vectors.ValuesOf(text), ", "), text) },
	}).Parse(searchTemplate))
	var b bytes.Buffer
	if err := page.Execute(&b, r); err != nil {
		return err
	}
	return disk.WriteOutputFile(path, b.Bytes())
}
