package serve

import (
	_ "embed"
	"html/template"
	"maps"
	"net/http"
	"slices"

	"github.com/metrixml/metrix/internal/embeddings/vectors"
)

//go:embed serve.tmpl.html
var serveTemplate string

var servePage = template.Must(template.New("serve").Parse(serveTemplate))

// What the page shows before a search.
const (
	examplesShown = 12
	classesShown  = 2000 // to choose from; others can be typed
	valuesShown   = 200  // the same of another column
)

// field is a column by which the page can filter and group.
type field struct {
	Name    string   `json:"name"`
	Choices []string `json:"choices"`
	Classes bool     `json:"classes"` // it has the labels
}

// pageFields lists the labels, if there is a choice of them, and the table's other columns.
func (x *Index) pageFields() []field {
	fields := []field{}
	if len(x.names) > 1 {
		name := "class"
		if slices.Contains(x.ColumnNames(), name) {
			name = "label"
		}
		fields = append(fields, field{name, x.names[:min(len(x.names), classesShown)], true})
	}
	for _, name := range x.ColumnNames() {
		values := x.Columns[name]
		distinct := map[string]bool{}
		for row := 0; row < len(values) && len(distinct) < valuesShown; row++ {
			several := vectors.ValuesOf(values[row])
			if several == nil {
				distinct[values[row]] = true
			}
			for _, value := range several[:min(len(several), valuesShown)] {
				distinct[value] = true
			}
		}
		delete(distinct, "")
		fields = append(fields, field{Name: name, Choices: slices.Sorted(maps.Keys(distinct))})
	}
	return fields
}

// page answers with the page for visitors. It loads nothing from other hosts.
func (s *Server) page(w http.ResponseWriter, r *http.Request) {
	index := s.shelf.current(r.Context()).index
	examples := make([]Hit, min(examplesShown, index.Len()))
	for k := range examples { // of classes that are far apart
		examples[k] = index.hit(k * index.Len() / len(examples))
	}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("Content-Security-Policy", "default-src 'self'; img-src 'self' blob: data:; style-src 'unsafe-inline'; script-src 'unsafe-inline'")
	_ = servePage.Execute(w, map[string]any{ // the browser may have gone
		"Images": index.Len(), "Classes": len(index.names), "Fields": index.fields(), "Examples": examples,
	})
}
