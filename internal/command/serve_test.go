package command

import (
	"bufio"
	"bytes"
	"encoding/base64"
	"encoding/json"
	"io"
	"mime/multipart"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/embeddings/serve"
	"github.com/metrixml/metrix/internal/embeddings/vectors"
	"github.com/metrixml/metrix/internal/numeric/dtype"
	"github.com/metrixml/metrix/internal/storage/disk"
)

// site is a running metrix serve.
type site struct{ url, token string }

// startSite starts a process and stops it as a user does.
func startSite(t *testing.T, args ...string) site {
	t.Helper()
	cmd := program(t, "metrix", append([]string{"serve", "--listen", "127.0.0.1:0"}, args...)...)
	cmd.Stderr = os.Stderr
	out, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	t.Cleanup(func() {
		http.DefaultClient.CloseIdleConnections() // which the server would wait for
		require.NoError(t, cmd.Process.Signal(os.Interrupt))
		require.NoError(t, cmd.Wait(), "it ends well")
	})
	line, err := bufio.NewReader(out).ReadString('\n')
	require.NoError(t, err)
	return site{url: regexp.MustCompile(`http://\S+`).FindString(line)}
}

// call sends a request and reads its JSON.
func (s site) call(t *testing.T, method, path string, body []byte, into any) (status int) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), method, s.url+path, bytes.NewReader(body))
	require.NoError(t, err)
	if s.token != "" {
		r.Header.Set("Authorization", "Bearer "+s.token)
	}
	answer, err := http.DefaultClient.Do(r)
	require.NoError(t, err)
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	require.NoError(t, err)
	require.NoError(t, json.Unmarshal(text, into), "%s", text)
	return answer.StatusCode
}

// embeddingsAnswer is what clients of OpenAI's embeddings read.
type embeddingsAnswer struct {
	Object string
	Data   []struct {
		Object    string
		Index     int
		Embedding json.RawMessage
	}
	Usage struct {
		TotalTokens *int `json:"total_tokens"`
	}
	Error struct{ Message string }
}

func TestServe(t *testing.T) {
	network, photos, index := embedded(t)
	stored, err := vectors.Read(index)
	require.NoError(t, err)
	s := startSite(t, network, "--index", index)
	read := func(i int) []byte {
		data, err := os.ReadFile(stored.File(i))
		require.NoError(t, err)
		return data
	}

	body, err := json.Marshal(map[string]any{"model": "any", "input": []string{
		base64.StdEncoding.EncodeToString(read(0)), "data:image/jpeg;base64," + base64.StdEncoding.EncodeToString(read(3)),
	}})
	require.NoError(t, err)
	var e embeddingsAnswer
	require.Equal(t, http.StatusOK, s.call(t, "POST", "/v1/embeddings", body, &e))
	require.Equal(t, "list", e.Object)
	require.NotNil(t, e.Usage.TotalTokens)
	for i, row := range []int{0, 3} {
		var x []float32
		require.NoError(t, json.Unmarshal(e.Data[i].Embedding, &x))
		require.Equal(t, stored.X[row*stored.Dim:(row+1)*stored.Dim], x, "the vectors are those of metrix embed")
		require.Equal(t, i, e.Data[i].Index)
	}
	text := string(body)
	require.Equal(t, http.StatusOK, s.call(t, "POST", "/v1/embeddings", []byte(`{"encoding_format":"base64",`+text[1:]), &e))
	var x []byte
	require.NoError(t, json.Unmarshal(e.Data[0].Embedding, &x))
	require.Equal(t, dtype.Bytes(stored.X[:stored.Dim]), x)

	// Many ask at once, and each gets its own answer.
	var all sync.WaitGroup
	for i := range 24 {
		all.Go(func() {
			var r serve.Results
			s.call(t, "POST", "/v1/search?top=1", read(i%3), &r)
			if len(r.Results) != 1 || len(r.Results[0].Hits) != 1 || r.Results[0].Hits[0].Path != stored.Paths[i%3] {
				t.Errorf("picture %d finds %+v", i%3, r.Results)
			}
		})
	}
	all.Wait()

	for want, body := range map[string]string{
		"it is none of":        "no picture",
		"0 images":             "{}",
		"does not fetch":       `{"input": "https://example.org/cat.jpg"}`,
		"not an image in base": `{"input": ["?"]}`,
		"a list of them":       `{"input": 7}`,
		"is no parameter":      strings.Replace(text, "{", `{"encoding_format":"int8",`, 1),
		"top is 5000":          strings.Replace(text, "{", `{"top":5000,`, 1),
	} {
		require.Equal(t, http.StatusBadRequest, s.call(t, "POST", "/v1/search", []byte(body), &e), want)
		require.Contains(t, e.Error.Message, want)
	}
	require.Equal(t, http.StatusRequestEntityTooLarge, s.call(t, "POST", "/v1/search", bytes.Repeat([]byte("x"), serve.MaxBody+1), &e))
	require.Contains(t, e.Error.Message, "larger than 64 MB")
	require.Equal(t, http.StatusBadRequest, s.call(t, "POST", "/v1/embeddings?encoding_format=int8", read(0), &e))
	require.Contains(t, e.Error.Message, "float or base64")
	require.Equal(t, http.StatusBadRequest, s.call(t, "POST", "/v1/embeddings?dimensions=4", read(0), &e))
	require.Contains(t, e.Error.Message, "have 8 values")
	require.Equal(t, http.StatusOK, s.call(t, "POST", "/v1/embeddings?dimensions=8", read(0), &e))

	var r serve.Results
	require.Equal(t, http.StatusOK, s.call(t, "GET", "/v1/search?top=2&class=dogs&path=cats/1.jpg", nil, &r))
	require.Equal(t, "cats/1.jpg", r.Results[0].Picture)
	require.Len(t, r.Results[0].Hits, 2)
	for _, h := range r.Results[0].Hits {
		require.Equal(t, "dogs", h.Label)
		require.Equal(t, stored.Paths[h.Image], h.Path)
	}
	require.Equal(t, http.StatusBadRequest, s.call(t, "GET", "/v1/search?path=nowhere.jpg", nil, &e))
	require.Equal(t, http.StatusNotFound, s.call(t, "GET", "/images/6", nil, &e))
	require.NoError(t, os.Remove(filepath.Join(photos, "beach.jpg")))
	require.Equal(t, http.StatusNotFound, s.call(t, "GET", "/images/0", nil, &e))
	require.Contains(t, e.Error.Message, "cannot be read any more")
}

// Most programs upload images as the fields of a form.
func TestServeReadsForms(t *testing.T) {
	network, photos, index := embedded(t)
	s := startSite(t, network, "--index", index)
	var b bytes.Buffer
	form := multipart.NewWriter(&b)
	require.NoError(t, form.WriteField("top", "1"))
	for _, name := range []string{"beach.jpg", "cats/2.jpg"} {
		part, err := form.CreateFormFile("file", name)
		require.NoError(t, err)
		data, err := os.ReadFile(filepath.Join(photos, name))
		require.NoError(t, err)
		_, _ = part.Write(data)
	}
	require.NoError(t, form.Close())
	answer, err := http.Post(s.url+"/v1/search", form.FormDataContentType(), &b)
	require.NoError(t, err)
	defer answer.Body.Close()
	var r serve.Results
	require.NoError(t, json.NewDecoder(answer.Body).Decode(&r))
	require.Len(t, r.Results, 2)
	require.Equal(t, "beach.jpg", r.Results[0].Hits[0].Path)
	require.Len(t, r.Results[1].Hits, 1)
	require.Equal(t, "cats/2.jpg", r.Results[1].Hits[0].Path)
}

// A new file of vectors is searched without a restart, and one of another network is not.
func TestServeTakesUpNewVectors(t *testing.T) {
	network, photos, index := embedded(t)
	s := startSite(t, network, "--index", index)
	require.NoError(t, os.Rename(filepath.Join(photos, "beach.jpg"), filepath.Join(photos, "<b>&sun.jpg")))
	_, _, _, err := execute(NewMetrix(), "embed", network, photos, "--out", index, "--update")
	require.NoError(t, err)
	var r serve.Results
	require.Equal(t, http.StatusOK, s.call(t, "GET", "/v1/search?top=1&path=%3Cb%3E%26sun.jpg", nil, &r))
	answer, err := http.Get(s.url + "/images/0?path=%3Cb%3E%26sun.jpg&large=1")
	require.NoError(t, err)
	require.Equal(t, http.StatusOK, answer.StatusCode)
	require.NoError(t, answer.Body.Close())
	answer, err = http.Get(s.url)
	require.NoError(t, err)
	defer answer.Body.Close()
	page, err := io.ReadAll(answer.Body)
	require.NoError(t, err)
	require.Contains(t, string(page), "6 images of 2 classes")
	require.NotContains(t, string(page), "<b>&sun", "names are text")

	other, err := os.ReadFile("../embeddings/vectors/testdata/format0.npy")
	require.NoError(t, err)
	require.NoError(t, disk.WriteFile(index, other))
	require.Equal(t, http.StatusOK, s.call(t, "GET", "/v1/search?top=1&path=cats/1.jpg", nil, &r))
}

func TestServeAsksForItsToken(t *testing.T) {
	network, _ := savedNetwork(t)
	t.Setenv("METRIX_TOKEN", "s3cret")
	s := startSite(t, network)
	var e embeddingsAnswer
	require.Equal(t, http.StatusUnauthorized, s.call(t, "GET", "/v1/models", nil, &e))
	require.Contains(t, e.Error.Message, "the token is missing or wrong")
	s.token = "s3cret"
	require.Equal(t, http.StatusOK, s.call(t, "GET", "/v1/models", nil, &e))
	s.url = strings.Replace(s.url, "//", "//anyone:s3cret@", 1) // as a browser sends it
	s.token = ""
	require.Equal(t, http.StatusOK, s.call(t, "GET", "/v1/models", nil, &e))
}

func TestServeRefusesWithASentence(t *testing.T) {
	network, _ := savedNetwork(t)
	for want, args := range map[string][]string{
		"add --token, or --public":                {"--listen", ":0"},
		"to other machines: add --token":          {"--listen", "[::]:0", "--cert", "x.pem", "--key", "y.pem"},
		"write it as HOST:PORT":                   {"--listen", "localhost"},
		"--cert and --key must be given together": {"--cert", "x.pem"},
		"--cert and --key: open x.pem":            {"--cert", "x.pem", "--key", "y.pem"},
		"`metrix embed` makes such a file":        {"--listen", "127.0.0.1:0", "--index", "nowhere.npy"},
	} {
		_, _, code, err := execute(NewMetrix(), append([]string{"serve", network}, args...)...)
		require.ErrorContains(t, err, want)
		require.Equal(t, cli.ExitUsage, code, "%v", err)
	}
}
