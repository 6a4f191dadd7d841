package serve

import (
	"bytes"
	"encoding/json"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/eval/evaluate"
	"github.com/metrixml/metrix/internal/storage/archive"
	"github.com/metrixml/metrix/internal/testenv"
)

func ask(routeParameters []string, query, body string) (*question, error) {
	r := httptest.NewRequest("POST", "/", strings.NewReader(body))
	r.URL.RawQuery = query
	return readQuestion(r, routeParameters)
}

func TestTheAddressAndJSONAskAlike(t *testing.T) {
	want := Query{Top: 3, Classes: []string{"a", "b,c"}, Filters: []string{"size=007", "size=8"}, GroupBy: "class"}
	for query, body := range map[string]string{
		"top=3&class=a&class=b,c&class=&filter=size=007&filter=size%3D8&group_by=class&_=1": "picture",
		"":              `{"input": "AA==", "top": 3, "class": ["a", "b,c"], "filter": {"size": ["007", "8"]}, "group_by": "class", "user": "me", "threshold": null}`,
		"top=3&class=a": `{"input": "AA==", "Top": 3, "class": "b,c", "filter": "size=007", "filter": {"size": "8"}, "group_by": "class"}`,
	} {
		q, err := ask(searchParameters, query, body)
		require.NoError(t, err)
		require.Equal(t, want, q.Query)
	}
}

func TestWhatWouldBeIgnoredIsRefused(t *testing.T) {
	for _, c := range []struct{ query, members, want string }{
		{"category=bags", "", "filter=COLUMN=VALUE"},
		{"", `"category": "bags",`, `"category" is no parameter`},
		{"encoding_format=float", "", "is no parameter"},
		{"top=1&top=2", "", "give it once"},
		{"top=1", `"top": 2,`, "give it once"},
		{"top=0", "", "from 1 to 1000"},
		{"", `"threshold": 2,`, "from -1 to 1"},
		{"class=a;class=b", "", "percent-encode"},
		{"class=100%", "", "percent-encode"},
		{"", `"class": [],`, "one or more strings"},
		{"", `"filter": {"size": 7},`, "filter size must be a string"},
		{"", `"filter": {"size": null},`, "filter size must be a string"},
		{"", `"top": 1} {`, "no valid JSON"},
		{"", `"class": [` + strings.Repeat(`"a",`, maxValues) + `"a"],`, "more than 10000"},
	} {
		_, err := ask(searchParameters, c.query, "{"+c.members+`"input": "AA=="}`)
		require.ErrorContains(t, err, c.want)
		require.ErrorAs(t, err, new(badRequest))
	}
	_, err := ask(embeddingParameters, "class=a", "picture")
	require.ErrorContains(t, err, `"class" is no parameter`)
	_, err = ask(storedSearchParameters, "box=1,2,3", "picture")
	require.ErrorContains(t, err, "XMIN,YMIN,XMAX,YMAX")
}

// allocatedBy counts the bytes that do allocates, including its garbage.
func allocatedBy(do func()) int {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	do()
	runtime.ReadMemStats(&after)
	return int(after.TotalAlloc - before.TotalAlloc)
}

func TestABodyTakesMemoryInProportionToItsSize(t *testing.T) {
	if testenv.UnderRace {
		t.Skip("under the race detector, sync.Pool drops the decoders of encoding/json")
	}
	const size = 2 << 20
	many := func(part string) string { return strings.Repeat(part, size/len(part)) }
	for _, c := range []struct{ members, want string }{
		{`"input": [` + many("1,") + `1]`, "must be an image"},
		{`"input": [` + many(`"",`) + `""]`, "more than 256 images"},
		{many(`"input": "",`) + `"top": 1`, "more than 256 images"},
		{`"input": "` + many("\xff") + `"`, "must be an image"},
		{`"class": [` + many(`"",`) + `""]`, "names and values"},
		{`"class": [` + many(`[],`) + `[]]`, "must be a string"},
		{`"class": "` + many("\xff") + `"`, "more than 64 KiB"},
		{`"` + many("\xff") + `": 1`, "more than 64 KiB"},
		{`"top": [` + many("1,") + `1]`, "more than 64 KiB"},
		{many(`"user": null,`) + `"top": 1`, "names and values"},
		{`"filter": {"size": [` + many(`"a",`) + `"a"]}`, "more than 10000"},
		{`"filter": {"` + strings.Repeat("c", maxTextBytes/2) + `": [` + many(`"a",`) + `"a"]}`, "column names"},
		{`"pixels": [` + many("{},") + `1]`, "has 0 images"},
	} {
		var err error
		body := "{" + c.members + "}"
		taken := allocatedBy(func() { _, err = ask(searchParameters, "", body) })
		require.ErrorContains(t, err, c.want, "%.40q", body)
		require.Less(t, taken, 8*size, "%.40q", body)
	}
}

func TestAQueryAboveTheLimitIsNotRead(t *testing.T) {
	video := filepath.Join(t.TempDir(), "video.mp4")
	require.NoError(t, os.WriteFile(video, []byte("frames"), 0o600))
	data, err := ReadQuery(video)
	require.NoError(t, err)
	require.Equal(t, "frames", string(data))
	require.NoError(t, os.Truncate(video, archive.MaxBytes+1))
	require.Less(t, allocatedBy(func() { _, err = ReadQuery(video) }), 1<<20)
	require.ErrorContains(t, err, "video.mp4 cannot be used: it is larger than 512 MiB")
}

// FuzzItems compares itemsOf with encoding/json.
func FuzzItems(f *testing.F) {
	f.Add([]byte(`[ ]`))
	f.Add([]byte(`[1 , "a\",]\\", {"b:": [2, {}]}, [[], null]]`))
	f.Add([]byte(`{"a\\": {"b": "}"} , "c" : -1e3}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		text = bytes.TrimSpace(text)
		if !json.Valid(text) || text[0] != '[' && text[0] != '{' {
			return
		}
		d := json.NewDecoder(bytes.NewReader(text))
		_, err := d.Token()
		require.NoError(t, err)
		for i, item := range slices.Collect(itemsOf(text)) {
			if text[0] == '{' && i%2 == 0 {
				var name string
				require.NoError(t, json.Unmarshal(item, &name))
				want, err := d.Token()
				require.NoError(t, err)
				require.Equal(t, want, name)
				continue
			}
			var want json.RawMessage
			require.NoError(t, d.Decode(&want))
			require.Equal(t, string(want), string(item))
		}
		require.False(t, d.More())
	})
}

func FuzzQuestion(f *testing.F) {
	f.Add("top=3&class=c1&filter=a=b=z&group_by=stock", "picture")
	f.Add("path=1&box=1,2,3,4", `{"input": ["AA=="], "filter": {"stock": ["yes"]}, "threshold": 0.5}`)
	index := NewIndex(catalogue(20, 2, 3, 5), evaluate.Nearest)
	f.Fuzz(func(t *testing.T, query, body string) {
		q, err := ask(append([]string{"path", "box", "large"}, searchParameters...), query, body)
		if err != nil {
			return
		}
		found, err := index.Find(t.Context(), index.X[:2], q.Query, 1)
		require.True(t, err != nil || len(found[0].Hits) <= q.Top)
	})
}
