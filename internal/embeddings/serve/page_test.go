package serve

import (
	"encoding/json"
	"image"
	"image/png"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/testenv/browsertest"
)

func TestTheAnswerIsTheHeadlineInABrowser(t *testing.T) {
	browser := browsertest.Find(t)
	class := "<b>" + strings.Repeat("Milk", 20)
	hit := Hit{Path: class + ".jpg", Label: class, Similarity: 0.5, Columns: map[string]string{class: class}}
	fields := []field{{"class", []string{class}, true}, {Name: class}}
	site := http.NewServeMux()
	site.HandleFunc("/{$}", func(w http.ResponseWriter, _ *http.Request) {
		assert.NoError(t, writePage(w, overview{Size: "2 images", Fields: fields, Examples: []Hit{hit}}))
	})
	site.HandleFunc("/images/", func(w http.ResponseWriter, _ *http.Request) {
		assert.NoError(t, png.Encode(w, image.NewGray(image.Rect(0, 0, 500, 20))))
	})
	site.HandleFunc("/v1/search", func(w http.ResponseWriter, r *http.Request) {
		p := &Prediction{Nearest: class, Similarity: 0.5}
		p.Decide(map[string]*float64{"known": new(0.4), "impostor": new(0.6)}[r.FormValue("path")])
		found := Found{Prediction: p, Hits: []Hit{hit}}
		assert.NoError(t, json.NewEncoder(w).Encode(Results{Results: []Found{found}}))
	})
	want := map[string]string{
		"/":          "begin with one of these",
		"/#known":    class + "\n\nSimilarity 0.500. The threshold for “unknown” is 0.400.",
		"/#impostor": "Unknown\n\nSimilarity 0.500 is below the threshold of 0.600.",
		"/#any":      class + "\n\nThe nearest class, with similarity 0.500. No threshold is set",
	}
	for _, view := range browser.RequireWhole(t, site, "", "/", "/#known", "/#impostor", "/#any") {
		require.Contains(t, view.Text, want[view.Path])
	}
}
