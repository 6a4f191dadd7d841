package serve

import (
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/training/evaluate"
)

func ask(takes []string, query, body string) (*question, error) {
	r := httptest.NewRequest("POST", "/", strings.NewReader(body))
	r.URL.RawQuery = query
	return readQuestion(r, takes)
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
	_, err = ask(storedParameters, "box=1,2,3", "picture")
	require.ErrorContains(t, err, "XMIN,YMIN,XMAX,YMAX")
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
