package serve

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/embeddings/encoder"
	"github.com/metrixml/metrix/internal/embeddings/vectors"
	"github.com/metrixml/metrix/internal/testenv/browsertest"
)

// stock replaces the index by one of so many images, PREFIX0.png and so on, in two classes. The values of each column repeat.
func (s *shop) stock(e *encoder.Encoder, prefix string, images int, columns map[string][]string) {
	x := make([]float32, e.Dim)
	require.NoError(s, e.Embed(s.Context(), x, 1, func(_ context.Context, pixels []float32, _ int) error { return e.Prepare(pixels, s.file) }))
	table := vectors.Table{Maker: e.Maker, Root: filepath.Join(s.dir, "photos"), Splits: make([]string, images), Columns: map[string][]string{}}
	require.NoError(s, os.MkdirAll(table.Root, 0o755))
	for i := range images {
		path := fmt.Sprint(prefix, i, ".png")
		require.NoError(s, os.WriteFile(filepath.Join(table.Root, path), s.file, 0o644))
		table.Paths = append(table.Paths, path)
		table.Labels = append(table.Labels, []string{"boot", "<b>shoe"}[i%2])
		table.Contents = append(table.Contents, vectors.KeyOf([]byte(path)))
		for name, values := range columns {
			table.Columns[name] = append(table.Columns[name], values[i%len(values)])
		}
	}
	p, err := vectors.Begin(filepath.Join(s.dir, "index.npy"), e.Maker, e.Dim, "f32")
	require.NoError(s, err)
	require.NoError(s, p.Add(table.Contents, slices.Repeat(x, images)))
	_, err = p.Finish(table)
	require.NoError(s, err)
}

// open serves the shop, and opens its page.
func (s *shop) open(browser browsertest.Browser) *browsertest.Tab {
	s.serve(s.dir, nil)
	server := httptest.NewServer(s.server.Handler())
	s.Cleanup(server.Close)
	return browser.NewTab(s.T, server.URL)
}

func addFilter(tab *browsertest.Tab, column, value string) {
	tab.Set("#field", column)
	tab.Set("#filter input", value)
}

func awaitCards(tab *browsertest.Tab, count int) {
	tab.Await(fmt.Sprint(`document.querySelectorAll("#hits button").length == `, count))
}

func TestBackAndReloadKeepTheSearchInABrowser(t *testing.T) {
	browser := browsertest.Find(t)
	s := newShop(t)
	s.stock(s.train(), "a&b #", 30, map[string][]string{
		"a": {"1"}, "b": {"2"}, "c": {`["42","50"]`}, "colour": {"red", "blue", "green"}, "x=y": {"<i>&+", "no"},
	})
	tab := s.open(browser)
	awaitCards(tab, examplesShown)

	addFilter(tab, "colour", "red ")
	awaitCards(tab, 10)
	require.Equal(t, 10, strings.Count(tab.Text("#hits"), "colour: red"), "the examples pass the filter, and show its column")
	require.Contains(t, tab.Text("#hits"), "c: 42, 50\n")
	addFilter(tab, "x=y", "<i>&+")
	awaitCards(tab, 5)

	tab.Upload("#zone input", filepath.Join(s.dir, "photos", "a&b #0.png"))
	requireUpload := func() {
		tab.AwaitText("#answer", "The nearest class that passes the filters")
		awaitCards(tab, 5)
		tab.Await(`document.querySelector("#answer img[src^=blob]").naturalWidth == 16`)
		require.Equal(t, "colour: red ×\nx=y: <i>&+ ×\n", tab.Text("#chosen button"))
	}
	requireUpload()
	tab.Await("history.state.bytes")
	tab.Click("#hits button")
	tab.Click("dialog [value=like]")
	awaitCards(tab, 4)
	tab.Eval("history.back()")
	requireUpload()
	tab.Reload()
	requireUpload()
	tab.RequireWhole()

	tab.Eval("history.forward()")
	awaitCards(tab, 4)
	tab.Set("#group", "class")
	tab.Click("#chosen button:last-child")
	awaitCards(tab, 1)
	tab.Reload()
	awaitCards(tab, 1)
	require.Equal(t, "Similar images\n", tab.Text("#answer h2"))
	require.Equal(t, "colour: red ×\n", tab.Text("#chosen button"))
	require.Equal(t, "class", tab.Eval(`document.querySelector("#group").value`))

	for range 6 { // The card follows three controls, a filter and the file input.
		tab.PressTab()
		require.Equal(t, "solid", tab.Eval(`getComputedStyle(document.activeElement.closest("#zone") ?? document.activeElement).outlineStyle`))
	}
	require.Equal(t, true, tab.Eval(`document.activeElement.matches("#hits button")`))
}

func TestAnOpenPageFollowsANewIndexInABrowser(t *testing.T) {
	browser := browsertest.Find(t)
	s := newShop(t)
	model := s.train()
	s.stock(model, "old", 9, map[string][]string{"colour": {"red", "blue", "green"}})
	tab := s.open(browser)
	addFilter(tab, "colour", "red")
	awaitCards(tab, 3)
	tab.Click("#hits button")
	awaitCards(tab, 2)

	s.stock(model, "old", 6, map[string][]string{"<u>brand": {"acme"}})
	tab.AwaitText("header", "6 images of 2 classes")
	awaitCards(tab, 5)
	require.Contains(t, tab.Text("#hits"), "<u>brand: acme")
	require.Contains(t, tab.Text("#dropped"), "colour=red")
	require.Equal(t, []any{"class", "<u>brand"}, tab.Eval(`[...document.querySelector("#field").options].map(o => o.text)`))

	model = s.train()
	require.True(t, s.refreshed().Stale)
	tab.AwaitText("#stale", "The previous model and index still answer.")
	tab.RequireWhole()

	s.stock(model, "new", 4, nil)
	require.NoError(t, os.RemoveAll(filepath.Join(s.dir, "photos")))
	require.False(t, s.refreshed().Stale)
	tab.AwaitText("#answer", "The index no longer has old0.png.")
	tab.AwaitText("#hits", "new3.png")
	require.Empty(t, tab.Text("#stale"))
	tab.AwaitText("#unreadable", "If the images were moved")
	tab.Await(`!document.querySelector("#hits img")`)
	tab.RequireWhole()
}

func TestAnOverviewIsSentOnlyIfItHasChanged(t *testing.T) {
	s := newShop(t)
	model := s.train()
	s.index(model, "first")
	s.serve(s.dir, nil)
	tag := ""
	ask := func() int {
		w := httptest.NewRecorder()
		r := httptest.NewRequest(http.MethodGet, "http://localhost/page/overview", nil)
		r.Header.Set("If-None-Match", tag)
		s.server.Handler().ServeHTTP(w, r)
		tag = w.Header().Get("ETag")
		return w.Code
	}
	require.Equal(t, http.StatusOK, ask())
	require.Equal(t, http.StatusNotModified, ask())
	s.stock(model, "new", 2, nil)
	require.Equal(t, http.StatusOK, ask())
}

func TestAWrittenPageListsValuesAndExplainsMissingImages(t *testing.T) {
	set := &vectors.Set{Table: vectors.Table{Root: t.TempDir(), Paths: []string{"moved.png"}}}
	results := Results{Results: []Found{{Hits: []Hit{{Path: "moved.png", Columns: map[string]string{"size": `["42","50"]`}}}}}}
	file := filepath.Join(t.TempDir(), "hits.html")
	require.NoError(t, results.WritePage(file, set))
	page, err := os.ReadFile(file)
	require.NoError(t, err)
	require.Contains(t, string(page), "size: 42, 50")
	require.Contains(t, string(page), "may have been moved")
}
