package serve

import (
	"cmp"
	"crypto/sha256"
	_ "embed"
	"encoding/json"
	"fmt"
	"html/template"
	"io"
	"maps"
	"math"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/metrixml/metrix/internal/embeddings/vectors"
)

// This file has the web page on which visitors search, and the requests with which that page keeps itself up to date. The page is
// serve.tmpl.html, with the script serve.js and an overview filled in.
//
// s.shelf.current returns the live pair. Its index is a collection: an Index, with the cached results of pageFields and rowsDigest as
// fields() and digest(). An Index has a row for each image, with its path, its label and the further Columns of its table.

//go:embed serve.tmpl.html
var serveTemplate string

//go:embed serve.js
var serveScript string

var servePage = template.Must(template.New("serve").Parse(serveTemplate))

// These constants limit what the page shows before a search.
const (
	examplesShown = 12
	classesShown  = 2000 // classes offered as choices; others can be typed
	valuesShown   = 200  // values of any other column offered as choices
)

// field is a column by which the page can filter and group.
type field struct {
	Name    string   `json:"name"`
	Choices []string `json:"choices"` // values that the page offers in a filter
	Classes bool     `json:"classes"` // whether the column has the labels
}

// pageFields lists the columns that the page offers: the labels, if there are several classes, and the table's other columns.
func (x *Index) pageFields() []field {
	fields := []field{}
	if len(x.names) > 1 { // names has the sorted names of the classes
		name := "class"
		if slices.Contains(x.ColumnNames(), name) { // A column of the table has taken that name.
			name = "label"
		}
		fields = append(fields, field{name, x.names[:min(len(x.names), classesShown)], true})
	}
	for _, name := range x.ColumnNames() {
		values := x.Columns[name]
		distinct := map[string]bool{}
		for row := 0; row < len(values) && len(distinct) < valuesShown; row++ {
			// A cell is plain text, or a JSON array whose elements are each offered.
			elements := vectors.ValuesOf(values[row])
			if elements == nil { // The cell is plain text.
				distinct[values[row]] = true
			}
			for _, value := range elements[:min(len(elements), valuesShown)] {
				distinct[value] = true
			}
		}
		delete(distinct, "")
		fields = append(fields, field{Name: name, Choices: slices.Sorted(maps.Keys(distinct))})
	}
	return fields
}

// overview is what the page knows of the live pair.
type overview struct {
	Version  string  `json:"version"` // changes with the index, the model and Stale, and is the same on all servers with the same files
	Size     string  `json:"size"`    // the numbers of images and classes, as text
	Fields   []field `json:"fields"`
	Examples []Hit   `json:"examples"` // images that the page shows before a search
	Stale    string  `json:"stale"`    // why the pair is stale; empty if it is not
}

// overview describes the pair that a request uses.
func (s *Server) overview(r *http.Request) overview {
	live := s.shelf.current(r.Context())
	index := live.index
	noFilters := new(plan) // A plan is a compiled query, and the zero plan matches every row.
	o := overview{Size: fmt.Sprint(index.Len(), " images"), Fields: index.fields(), Examples: index.examples(noFilters)}
	if index.Len() == 1 {
		o.Size = "1 image"
	}
	if classes := len(index.names); classes > 1 {
		o.Size += fmt.Sprintf(" of %d classes", classes)
	}
	if reason := s.shelf.stale.Load(); reason != nil {
		o.Stale = *reason
	}
	threshold := cmp.Or(live.model.Threshold, new(math.Inf(-1))) // Without a threshold, no similarity is too low.
	// The version is a hash (KeyOf) of the index's rows, the model's name, its threshold for "unknown", and the reason for being stale.
	o.Version = fmt.Sprintf("%x", vectors.KeyOf(fmt.Appendln(nil, index.digest(), live.model.Name, *threshold, o.Stale)))
	return o
}

// rowsDigest hashes the rows of an index. Unlike the version of the index's file, the hash is the same for a copy of the file.
func (x *Index) rowsDigest() []byte {
	hash := sha256.New()
	columns := [][]string{{x.Root}, x.Paths, x.Labels, x.Splits}
	for _, name := range slices.Sorted(maps.Keys(x.Columns)) {
		columns = append(columns, []string{name}, x.Columns[name])
	}
	var line []byte
	for _, column := range columns {
		for _, text := range column {
			line = append(append(line[:0], text...), 0) // The 0 ends a text, so that adjacent texts cannot be confused.
			hash.Write(line)
		}
	}
	for i := range x.Contents { // Contents has a hash of each image's contents and its bounding box.
		hash.Write(x.Contents[i][:])
	}
	return hash.Sum(nil)
}

// examples returns up to examplesShown rows that meet the conditions of a plan, as hits without a similarity. They are evenly spaced,
// so their classes tend to differ.
func (x *Index) examples(p *plan) []Hit {
	// count is the number of matching rows, and rowAt returns the k-th of them.
	count := x.Len()
	rowAt := func(k int) int { return k }
	if len(p.conditions) > 0 {
		rows := p.matchingRows()
		count = len(rows)
		rowAt = func(k int) int { return int(rows[k]) }
	}
	examples := make([]Hit, min(examplesShown, count))
	for k := range examples {
		examples[k] = x.hit(rowAt(k * count / len(examples)))
	}
	return examples
}

// page answers with the page for visitors. It loads nothing from other hosts.
func (s *Server) page(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("Content-Security-Policy", "default-src 'self'; img-src 'self' blob: data:; style-src 'unsafe-inline'; script-src 'unsafe-inline'")
	_ = writePage(w, s.overview(r)) // The browser may have gone.
}

// writePage fills the page's template. The script is inserted as trusted JavaScript, without escaping.
func writePage(w io.Writer, o overview) error {
	return servePage.Execute(w, map[string]any{"Overview": o, "Script": template.JS(serveScript)})
}

// pageOverview sends the overview to an open page, which polls every few seconds. An unchanged overview is not sent again.
func (s *Server) pageOverview(w http.ResponseWriter, r *http.Request) {
	o := s.overview(r)
	tag := strconv.Quote(o.Version)
	w.Header().Set("ETag", tag)
	w.Header().Set("Cache-Control", "private, no-cache")
	if strings.Contains(r.Header.Get("If-None-Match"), tag) {
		w.WriteHeader(http.StatusNotModified)
		return
	}
	body, err := json.Marshal(o)
	if err != nil {
		fail(w, err) // fail answers with the error as JSON.
		return
	}
	send(w, "application/json", body)
}

// pageExamples returns the examples that pass the page's filters, as the answer to be sent. q is the parsed request.
func (s *Server) pageExamples(r *http.Request, q *question) (any, error) {
	index := s.shelf.current(r.Context()).index
	wanted, err := index.plan(q.Query)
	if err != nil {
		return nil, badRequest{err}
	}
	return index.examples(wanted), nil
}
