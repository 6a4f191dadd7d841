package command

import (
	"html"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/testenv/browsertest"
)

// In a real browser, the page saves the same table as the command. After clicks, it saves a table with the user's decisions.
func TestAuditPageInABrowser(t *testing.T) {
	browser := browsertest.Find(t)
	w := newWorkspace(t)
	data, _ := misplaced(t, w)
	odd := filepath.Join(data, "test", `=odd, "<b>"`)
	require.NoError(t, os.CopyFS(odd, os.DirFS(filepath.Join(data, "train", "1"))))
	network, _ := savedNetwork(t)
	folder := filepath.Join(w.dir, "audit")
	_, _, _, err := execute(NewMetrix(), "audit", network, data, "--out", folder, "--worst", "1") // so that a suspect is not listed
	require.NoError(t, err)
	page, err := os.ReadFile(filepath.Join(folder, "index.html"))
	require.NoError(t, err)
	saved := func(clicks string) string {
		script := `<script>` + clicks + `
			URL.createObjectURL = blob => { blob.text().then(text => document.body.replaceChildren(Object.assign(document.createElement('pre'), {textContent: text}))); return '#'; };
			document.querySelector('#bar button').click();</script></html>`
		file := filepath.Join(t.TempDir(), "page.html")
		require.NoError(t, os.WriteFile(file, []byte(strings.Replace(string(page), "</html>", script, 1)), 0o644))
		_, text, _ := strings.Cut(browser.Open(t, "file://"+file, 5*time.Second), "<pre>")
		text, _, _ = strings.Cut(text, "</pre>")
		return html.UnescapeString(text)
	}
	table, err := os.ReadFile(filepath.Join(folder, "clean.csv"))
	require.NoError(t, err)
	require.Equal(t, string(table), saved(""))
	other := saved(`const row = document.querySelector('.row[data-image]'); row.querySelector('input[list]').value = 'a, "b"';
		row.querySelector('[value=other]').click();`)
	require.Contains(t, other, `,"a, ""b""",`)
}
