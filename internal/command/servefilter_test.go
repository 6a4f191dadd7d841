package command

import (
	"bytes"
	"image"
	"image/color"
	"image/draw"
	"image/jpeg"
	"image/png"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/embeddings/serve"
)

// shelfOfProducts indexes a photograph whose thirds are red, green and blue, by a table with a box and a size for each.
func shelfOfProducts(t *testing.T) (network, photo, index string) {
	t.Helper()
	network, _ = savedNetwork(t)
	dir := t.TempDir()
	img := image.NewRGBA(image.Rect(0, 0, 96, 32))
	for i, c := range []color.RGBA{{255, 0, 0, 255}, {0, 255, 0, 255}, {0, 0, 255, 255}} {
		draw.Draw(img, image.Rect(32*i, 0, 32*i+32, 32), image.NewUniform(c), image.Point{}, draw.Src)
	}
	var file bytes.Buffer
	require.NoError(t, png.Encode(&file, img))
	photo, index = filepath.Join(dir, "shelf.png"), filepath.Join(dir, "shop.npy")
	require.NoError(t, os.WriteFile(photo, file.Bytes(), 0o644))
	table := "path,label,xmin,ymin,xmax,ymax,size\nshelf.png,a,0,0,32,32,007\nshelf.png,a,32,0,64,32,007\nshelf.png,b,64,0,96,32,7\n"
	require.NoError(t, os.WriteFile(filepath.Join(dir, "shop.csv"), []byte(table), 0o644))
	_, _, _, err := execute(NewMetrix(), "embed", network, filepath.Join(dir, "shop.csv"), "--out", index)
	require.NoError(t, err)
	return network, photo, index
}

func (s site) get(t *testing.T, path string, headers http.Header) (*http.Response, []byte) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), "GET", s.url+path, nil)
	require.NoError(t, err)
	r.Header = headers
	answer, err := http.DefaultClient.Do(r)
	require.NoError(t, err)
	defer answer.Body.Close()
	body, err := io.ReadAll(answer.Body)
	require.NoError(t, err)
	return answer, body
}

func TestTheCommandAndTheServerAnswerAShopAlike(t *testing.T) {
	network, photo, index := shelfOfProducts(t)
	s := startSite(t, network, "--index", index, "--path-prefix", "/shop")
	s.url += "/shop"
	query, err := os.ReadFile(photo)
	require.NoError(t, err)
	for parameters, c := range map[string]struct {
		flags []string
		hits  int
	}{
		"class=a&class=b":                {[]string{"--class=a", "--class=b"}, 3},
		"group_by=class":                 {[]string{"--group-by=class"}, 2},
		"filter=size=007&group_by=size":  {[]string{"--filter=size=007", "--group-by=size"}, 1},
		"filter=size=7&class=a":          {[]string{"--filter=size=7", "--class=a"}, 0},
		"class=b&threshold=1&top=1&_=42": {[]string{"--class=b", "--threshold=1", "--top=1"}, 1},
	} {
		want := answers[serve.Results](t, append([]string{"search", network, "--index", index, photo}, c.flags...)...).Results[0]
		want.Picture = ""
		var got serve.Results
		require.Equal(t, http.StatusOK, s.call(t, "POST", "/v1/search?"+parameters, query, &got))
		require.Equal(t, want, got.Results[0], parameters)
		require.Len(t, want.Hits, c.hits, parameters)
	}
	_, _, code, err := execute(NewMetrix(), "search", network, "--index", index, photo, "--class=c")
	require.ErrorContains(t, err, `no class "c"`)
	require.Equal(t, cli.ExitUsage, code)

	var r serve.Results
	require.Equal(t, http.StatusOK, s.call(t, "GET", "/v1/search?top=1&path=shelf.png&box=64,0,96,32", nil, &r))
	hit := r.Results[0].Hits[0]
	require.Equal(t, serve.Box{64, 0, 96, 32}, hit.Box)
	require.Equal(t, map[string]string{"size": "7"}, hit.Columns)
	require.Equal(t, http.StatusBadRequest, s.call(t, "GET", "/v1/search?path=shelf.png", nil, new(any)))

	answer, body := s.get(t, "/images/0?path=shelf.png&box=64,0,96,32", nil)
	thumbnail, err := jpeg.Decode(bytes.NewReader(body))
	require.NoError(t, err)
	require.Equal(t, image.Pt(32, 32), thumbnail.Bounds().Size())
	red, _, blue, _ := thumbnail.At(0, 0).RGBA()
	require.Greater(t, blue, 10*red)
	kept := http.Header{"If-None-Match": {answer.Header.Get("ETag")}}
	for path, want := range map[string]int{"/images/2": http.StatusNotModified, "/images/1": http.StatusOK} {
		answer, _ = s.get(t, path, kept)
		require.Equal(t, want, answer.StatusCode, path)
	}

	_, metrics := s.get(t, "/metrics", nil)
	for _, line := range []string{
		`metrix_serve_request_duration_seconds_count\{.*route="POST /v1/search",status="200"\} 5`, `metrix_serve_images_total\{.*\} 5`,
		`metrix_serve_predictions_total\{answer="unknown".*\} 1`, `metrix_serve_index_images\{model="export:.*\} 3`, `metrix_serve_stale\{.*\} 0`,
	} {
		require.Regexp(t, "(?m)^"+line+"$", string(metrics))
	}
}
