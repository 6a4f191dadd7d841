package watch

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/cluster/natsd"
	"github.com/metrixml/metrix/internal/results/history"
	"github.com/metrixml/metrix/internal/testenv"
)

func TestMain(m *testing.M) { os.Exit(testenv.RunWithoutLeaks(m)) }

// ran is the history of a run with a name that a page must not take for HTML.
func ran(name string, steps int64) *history.Run {
	c := &history.Run{Run: name, Total: steps, Folder: "runs/" + name + "-1"}
	c.Change(history.Change{Generation: 1, Workers: 2, Reason: "worker local-1-23.<b> joined"})
	for s := range steps {
		c.Step(history.Point{Step: s + 1, Loss: 1 / float64(s+1), LearningRate: 0.1, ImagesPerSecond: 100})
	}
	c.Score(history.Score{Step: steps, RecallAt1: 0.5, MAPAtR: 0.25})
	return c
}

func TestPage(t *testing.T) {
	n := &history.Neighbours{Step: 9, Sheet: []byte("jpeg"), Width: 280, Side: 40, Map: history.Map{Classes: []string{"cat <i>"}, Dots: []history.Dot{{X: 1, Y: 0.5}}}, Rows: []history.Query{{Class: "cat <i>", Worst: true, Near: []history.Match{{Class: "dog", Similarity: 0.875}}}}}
	p := Page{
		Title: "a & b", Earlier: [][]string{{"", "R@1"}, {"a", "50.0"}},
		Runs: []*Run{
			{Name: "a", History: *ran("a", 100), Phases: map[string]float64{"load": 1, "forward": 3}, Facts: []string{"100 steps"}, Recipe: "name: a", Neighbours: []Sample{{Neighbours: n}}},
			{Name: "b", History: *ran("b", 1)},
			{Name: "none yet"},
		},
	}
	var b strings.Builder
	require.NoError(t, p.Write(&b))
	text := b.String()
	for _, want := range []string{
		"a &amp; b", ">50.0</td>", "forward 75 %", "cat &lt;i&gt;", "The queries with the worst results", "0.88", "worker &lt;b&gt; joined",
		"Recall@1 50.0 %", "url(data:image/jpeg;base64,anBlZw==);--size:700%", "background-position:16.667% 0.000%", `cx="430.0" cy="110.0"`,
	} {
		require.Contains(t, text, want)
	}
	require.Equal(t, 4, strings.Count(text, "<svg"), "3 charts and a map; a single score is no curve")
	require.NotContains(t, text, "ZgotmplZ", "the template refused something")
	require.NotContains(t, text, "NaN")
	require.NotRegexp(t, `(src|href)="(http|//)`, text, "a page asks no other host")
}

// A page says in words that training did not help, and axes are of numbers that can be: no step 0.5, no negative speed.
func TestPageOfARunThatDoesNotLearn(t *testing.T) {
	c := history.Run{Total: 9, Kept: &history.Kept{}}
	c.Score(history.Score{Step: 0, RecallAt1: 0.89})
	for s := int64(1); s <= 3; s++ {
		c.Step(history.Point{Step: s, Loss: 1})
	}
	c.Score(history.Score{Step: 3, RecallAt1: 0.376})
	p := Page{Runs: []*Run{{Name: "a", History: c}}}
	var b strings.Builder
	require.NoError(t, p.Write(&b))
	require.Contains(t, b.String(), "So far, the run keeps the initial model, with a Recall@1 of 89.0 %")
	require.NotRegexp(t, `>-[^<]*</text>`, b.String())
	require.NotRegexp(t, `"middle">\d*\.\d*</text>`, b.String())
}

func TestTheVerdictNamesTheKeptModelWhateverTheCurveSays(t *testing.T) {
	scores := []history.Score{{Step: 0, RecallAt1: 0.062}, {Step: 24, RecallAt1: 0.041}, {Step: 120, RecallAt1: 0.07, Head: "whitening"}}
	for want, kept := range map[string]*history.Kept{
		"":                                   nil,
		"The run keeps the model of step 7.": {Step: 7},
		"The run keeps the initial model, with a Recall@1 of 6.2 % on the test images.": {},
		"The run keeps the model of step 24, with a Recall@1 of 4.1 % on the test images. That is below the 6.2 % before training. " +
			"The test images selected it, so its score is optimistic.": {Step: 24, SelectedOnTest: true},
		"The run keeps the candidate “whitening”, with a Recall@1 of 7.0 % on the test images. " +
			"It is delivered after a refit with the held-out images.": {Step: 120, Refit: true},
	} {
		r := Run{Finished: true, History: history.Run{Images: "test", Scores: scores, Kept: kept}}
		require.Equal(t, want, r.Verdict())
	}
	r := Run{
		History: history.Run{Scores: scores, Kept: &history.Kept{Step: 24, SelectedOnTest: true}},
		Status:  &api.RunStatus{Step: 120, Best: &api.Score{Step: 120, RecallAt1: 0.07}},
	}
	require.Contains(t, r.figures(), Figure{"Recall@1 of the kept model (selected on the test images)", "4.1 %"})
	require.Contains(t, r.line(), "4.1 % Recall@1 of the kept model (selected on the test images)")
}

// get asks the board.
func get(b *Board, path string) (int, string) {
	w := httptest.NewRecorder()
	b.ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
	return w.Code, w.Body.String()
}

// The board shows what was published, also of two runs with one name in different groups, and when no coordinator
// answers any more.
func TestBoard(t *testing.T) {
	server, err := natsd.Start(natsd.Options{})
	require.NoError(t, err)
	defer server.Close()
	nc, err := server.Connect()
	require.NoError(t, err)
	defer nc.Close()
	b := new(Board)
	code, text := get(b, "/")
	require.Equal(t, 200, code)
	require.Contains(t, text, "No run has begun yet")

	for i, group := range []string{"one", "two"} {
		client := api.Dial(nc, group)
		stop, err := b.Follow(client)
		require.NoError(t, err)
		c := ran("demo", 5)
		c.Folder = fmt.Sprintf("runs/demo-s%d", i+1)
		require.NoError(t, client.Publish("demo", api.NewsNeighbours, map[string]any{"run": "demo", "step": 5, "sheet": []byte("picture")}))
		require.NoError(t, client.Publish("demo", api.NewsCourse, c))
		require.NoError(t, client.Publish("demo", api.NewsCourse, "rubbish"))
		require.Eventually(t, func() bool {
			b.mu.Lock()
			defer b.mu.Unlock()
			return len(b.runs) == i+1 && b.runs[i].history.Total == 5
		}, time.Minute, time.Millisecond)
		require.NoError(t, stop())
	}
	_, text = get(b, "/")
	require.Contains(t, text, "<h2>demo-s1</h2>")
	require.Contains(t, text, "<h2>demo-s2</h2>")
	code, text = get(b, "/neighbours/1/5")
	require.Equal(t, 200, code)
	require.Equal(t, "picture", text)
	for _, path := range []string{"/neighbours/2/5", "/neighbours/-1/5", "/neighbours/0/6", "/neighbours/0/x", "/other"} {
		code, _ = get(b, path)
		require.Equal(t, 404, code, path)
	}
}

// The page of a run that is going on lists its workers.
func TestRunningRun(t *testing.T) {
	var s api.RunStatus
	require.NoError(t, json.Unmarshal([]byte(`{"run":"demo","phase":"running","shards":8,"step":3,"last":{"step":2,"recall_at_1":0.25},"absent":[{"worker":"w2","host":"h2","reason":"it has no <images>","seconds":60}],"members":[
		{"worker":"w0","rank":0,"shards":{"first":0,"count":8},"progress":{"step":3,"loss":1,"images_per_second":50,"phases":{"load":1},"waiting":7,"fault":"the disk is full"},"silence":3},
		{"worker":"w1","rank":-1,"shards":{},"progress":{"step":0,"loss":0,"images_per_second":0},"silence":0}]}`), &s))
	var b strings.Builder
	require.NoError(t, (&Page{Runs: []*Run{{Name: "demo", Status: &s}}}).Write(&b))
	for _, want := range []string{">Training<", "step 3", "25.0 %", "8 of 8", "spare", "7 s", "silent for 3 s", "w0: the disk is full", "w2 on h2 may join again in 60 s: it has no &lt;images&gt;", "setTimeout(refresh"} {
		require.Contains(t, b.String(), want)
	}
}
