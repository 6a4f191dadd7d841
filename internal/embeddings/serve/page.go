package serve

import (
	_ "embed"
	"html/template"
	"net/http"
)

//go:embed serve.tmpl.html
var serveTemplate string

var servePage = template.Must(template.New("serve").Parse(serveTemplate))

// What the page shows before a search.
const (
	examplesShown = 12
	classesShown  = 2000 // to choose from; others can be typed
)

// example is a picture of the index.
type example struct {
	Image int    `json:"image"`
	Path  string `json:"path"`
	Label string `json:"label"`
}

// page answers with the page for visitors. It loads nothing from other hosts.
func (s *Server) page(w http.ResponseWriter, _ *http.Request) {
	index := s.shelf.current()
	classes := index.names
	var examples []example
	for k := range min(examplesShown, index.Len()) { // of classes that are far apart
		i := k * index.Len() / min(examplesShown, index.Len())
		examples = append(examples, example{i, index.Paths[i], index.Labels[i]})
	}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("Content-Security-Policy", "default-src 'self'; img-src 'self' blob: data:; style-src 'unsafe-inline'; script-src 'unsafe-inline'")
	_ = servePage.Execute(w, map[string]any{ // the browser may have gone
		"Images": index.Len(), "Classes": len(classes), "Choice": classes[:min(len(classes), classesShown)], "Examples": examples,
	})
}
