package audit

import (
	"encoding/json"
	"fmt"
	"html"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/embeddings/serve"
	"github.com/metrixml/metrix/internal/embeddings/vectors"
	"github.com/metrixml/metrix/internal/testenv/browsertest"
)

// signs has an image on two lines, a row without a label, and cells that need quotes.
const signs = `path,label,split,group,note
/0.jpg,give way,train,1,"two
lines, ""quoted"""
/1.jpg,yield,train,1,' =1
/2.jpg,yield sign,train,2,</script>
/3.jpg,pig,train,3,41
/3.jpg,pig,train,3,42
/4.jpg,pig,train,3,
/5.jpg,yield,train,4,
/none.jpg,,,5,Käse
`

// writeAudit writes a page about signs, in which image 3 looks like a class beyond doubt. It returns the command's table.
func writeAudit(t *testing.T, file, like string, relabel bool) string {
	index := &vectors.Set{Table: vectors.Table{Root: "/", Data: "/signs.csv"}}
	for i, label := range []string{"give way", "yield", "yield sign", "pig", "pig", "yield"} {
		index.Append(vectors.Row{Path: fmt.Sprint(i, ".jpg"), Label: label, Split: "train"})
	}
	r := &Report{
		Suspects: []Suspect{{Image: 3, Class: "pig", Like: like, Score: 0.5, Sure: true}, {Image: 4, Class: "pig", Like: "yield sign", Score: 0.1}},
		Pairs:    []Pair{{A: "give way", B: "yield sign"}, {A: "yield", B: "yield sign"}},
		Copies:   []Copy{{Images: [2]int{1, 3}}},
	}
	r.shorten(10)
	table, err := r.Table(index, []byte(signs), relabel)
	require.NoError(t, err)
	pics, err := serve.OpenImages(&index.Table)
	require.NoError(t, err)
	defer pics.Close()
	require.NoError(t, r.WritePage(file, index, pics, table))
	return string(table.CSV)
}

// user opens pages one after the other in one browser. A script records what it finds with see.
const user = `<!doctype html><meta charset="utf-8"><body><script>
let page;
const seen = {}, see = (name, text) => seen[name] = String(text), find = selector => page.document.querySelector(selector);
const open = async src => {
  const frame = Object.assign(document.createElement('iframe'), {src});
  document.body.replaceChildren(frame);
  await new Promise(done => frame.onload = done);
  page = frame.contentWindow;
};
const type = (image, text) => {
  const field = find('[data-image="' + image + '"] input[list]');
  field.value = text;
  field.dispatchEvent(new page.Event('input', {bubbles: true}));
};
const saved = () => new Promise(done => {
  page.URL.createObjectURL = blob => { done(fetch(URL.createObjectURL(blob)).then(file => file.text())); return '#'; };
  page.HTMLAnchorElement.prototype.click = () => {};
  find('#bar button').click();
});
(async () => { %s })().catch(err => see('error', err)).then(() => document.body.textContent = JSON.stringify(seen));
</script>`

func TestDecisionsInABrowser(t *testing.T) {
	browser, dir := browsertest.Find(t), t.TempDir()
	first := writeAudit(t, filepath.Join(dir, "first.html"), "yield", false)
	other := writeAudit(t, filepath.Join(dir, "other.html"), "give way", true)
	require.NoError(t, os.WriteFile(filepath.Join(dir, "user.html"), fmt.Appendf(nil, user, `
		await open('first.html');
		see('untouched', await saved());
		see('the copy is out', find('[data-leave="3"]').checked);
		find('[data-leave="1"]').click();
		see('both copies', find('.copy .note').textContent);
		find('[data-leave="1"]').click();
		find('[data-leave="3"]').click();
		see('the copy is back', find('[name=i3]:checked').value);
		type(4, 'Yeild');
		see('typo', find('[data-image="4"] .note').textContent);

		await open('other.html');
		see('another audit', await saved());

		await open('first.html');
		see('kept', find('[name=i3]:checked').value + ' ' + find('[data-image="4"] input[list]').value);
		type(4, '=a, "b"');
		see('quoted', await saved());
		type(4, ' yield  sign');
		page.document.querySelectorAll('[data-a] input').forEach(box => box.click());
		see('merged', await saved());`), 0o666))
	site := http.FileServer(http.Dir(dir))
	server := httptest.NewServer(site)
	defer server.Close()
	_, text, _ := strings.Cut(browser.Open(t, server.URL+"/user.html", time.Minute), "<body>")
	text, _, _ = strings.Cut(text, "</body>")
	var seen map[string]string
	require.NoError(t, json.Unmarshal([]byte(html.UnescapeString(text)), &seen), text)

	right := strings.ReplaceAll(first, "/3.jpg,,", "/3.jpg,pig,")
	require.Equal(t, map[string]string{
		"untouched":        first,
		"the copy is out":  "true",
		"both copies":      "Both copies are left out.",
		"the copy is back": "right",
		"typo":             "“Yeild” is no class of this dataset, and becomes a new one.",
		"another audit":    other,
		"kept":             "right Yeild",
		"quoted":           strings.Replace(right, "/4.jpg,pig,", `/4.jpg,"' =a, ""b""",`, 1),
		"merged": strings.NewReplacer(
			"/0.jpg,give way,train,,", "/0.jpg,yield,train,give way,",
			"/2.jpg,yield sign,train,,", "/2.jpg,yield,train,yield sign,",
			"/4.jpg,pig,", "/4.jpg,yield,",
		).Replace(right),
	}, seen)
	require.Contains(t, first, "/none.jpg,,,,,,5,Käse\n")
	browser.RequireWhole(t, site, "", "/first.html")
}
