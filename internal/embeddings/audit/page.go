package audit

import (
	"bytes"
	"crypto/sha256"
	_ "embed"
	"encoding/json"
	"fmt"
	"html/template"
	"path/filepath"
	"slices"

	"github.com/metrixml/metrix/internal/embeddings/serve"
	"github.com/metrixml/metrix/internal/embeddings/vectors"
	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/internal/storage/disk"
)

var (
	//go:embed audit.tmpl.html
	auditTemplate string
	//go:embed decisions.js
	decisionsScript string
)

// pageData is what the page's script knows of an audit.
type pageData struct {
	ID      string         `json:"id"`      // key under which the browser stores the user's decisions
	Table   string         `json:"table"`   // text of Table.CSV
	Images  []int          `json:"images"`  // image of each line of the table
	Labels  []string       `json:"labels"`  // label of each image, with one spelling for each class
	Changed map[int]string `json:"changed"` // labels that the table has changed, by image
}

// WritePage writes the report as one HTML file, which works without a server. The page lets the user decide on the findings,
// and save the table with these decisions.
func (r *Report) WritePage(path string, index *vectors.Set, images *serve.Images, table *Table) error {
	data := pageData{Table: string(table.CSV), Images: table.images, Labels: classNames(index.Labels), Changed: table.changed}
	id := sha256.New()
	absolutePath, err := filepath.Abs(path)
	if err == nil {
		err = json.NewEncoder(id).Encode([]any{absolutePath, index.Maker, index.Contents, data.Table, r})
	}
	if err != nil {
		return err
	}
	data.ID = fmt.Sprintf("%.16x", id.Sum(nil))
	page := template.Must(template.New("audit").Funcs(template.FuncMap{
		"count":   usertext.Count,
		"dataURL": func(i int) template.URL { return serve.DataURL(images.Image(i)) },
		"path":    func(i int) string { return index.Paths[i] },
		"file":    func(i int) string { return disk.Text(index.File(i)) },
		"class":   func(i int) string { return data.Labels[i] },
		"split":   func(i int) string { return index.Splits[i] },
	}).Parse(auditTemplate))
	var b bytes.Buffer
	err = page.Execute(&b, struct {
		*Report
		Audit   pageData
		Classes []string
		Script  template.JS
	}{r, data, slices.Compact(slices.Sorted(slices.Values(data.Labels))), template.JS(decisionsScript)})
	if err != nil {
		return err
	}
	return disk.WriteFile(path, b.Bytes())
}
