package watch

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"encoding/json"
	"net/http"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/quorum"
	"github.com/metrixml/metrix/internal/results/history"
	"github.com/metrixml/metrix/internal/usertext"
)

// samplesKept is how many evaluations of a run have sample neighbours on its page.
const samplesKept = 10

// Board remembers what the runs of coordinators have published, and serves the live page of them. It is safe for
// concurrent use. What was published before Follow is known from the next history, which is always a whole one.
type Board struct {
	mu     sync.Mutex
	runs   []*entry // in the order in which they were first heard of
	groups []*api.Client

	warnings  []string
	refreshed time.Time     // when an open dashboard last asked for the page
	report    []byte        // see Finish
	fetched   chan struct{} // hears that the report was served
}

// entry is a run. Runs of different groups may share an id.
type entry struct {
	group   *api.Client
	id      string
	history history.Run
	samples []*history.Neighbours // the last one first
}

// Follow shows the runs of a group until the returned function is called; what is known of them then stays.
func (b *Board) Follow(group *api.Client) (stop func() error, err error) {
	unsubscribe, err := group.Follow(func(news string, data []byte) { b.hear(group, news, data) })
	if err != nil {
		return nil, err
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.groups = append(b.groups, group)
	return func() error {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.groups = slices.DeleteFunc(b.groups, func(g *api.Client) bool { return g == group })
		return unsubscribe()
	}, nil
}

// Warn adds a warning to the page. Those of the workers come with their status.
func (b *Board) Warn(sentence string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !slices.Contains(b.warnings, sentence) {
		b.warnings = append(b.warnings, sentence)
	}
}

// hear takes in what was published. What cannot be read comes from another version of the program.
func (b *Board) hear(group *api.Client, news string, data []byte) {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch news {
	case api.NewsCourse:
		var c history.Run
		if json.Unmarshal(data, &c) == nil {
			b.find(group, c.Run).history = c
		}
	case api.NewsNeighbours:
		var n struct {
			Run string
			history.Neighbours
		}
		if json.Unmarshal(data, &n) == nil {
			e := b.find(group, n.Run)
			e.samples = slices.DeleteFunc(e.samples, func(s *history.Neighbours) bool { return s.Step >= n.Step })
			e.samples = append([]*history.Neighbours{&n.Neighbours}, e.samples...)
			e.samples = e.samples[:min(len(e.samples), samplesKept)]
		}
	}
}

// find returns the entry of a run, made if there is none. The caller holds mu.
func (b *Board) find(group *api.Client, id string) *entry {
	for _, e := range b.runs {
		if e.group == group && e.id == id {
			return e
		}
	}
	e := &entry{group: group, id: id}
	b.runs = append(b.runs, e)
	return e
}

// ServeHTTP serves the page, and the pictures of neighbours at /neighbours/RUN/STEP, where RUN is a number.
func (b *Board) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /{$}", b.servePage)
	mux.HandleFunc("GET /neighbours/{run}/{step}", b.servePicture)
	mux.ServeHTTP(w, r)
}

// Private returns a handler that serves the page only below a secret path, and that path. Other users of a machine can reach its ports.
func (b *Board) Private() (_ http.Handler, path string) {
	secret := "/" + rand.Text()
	below := http.StripPrefix(secret, b)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if given := r.URL.Path[:min(len(r.URL.Path), len(secret)+1)]; subtle.ConstantTimeCompare([]byte(given), []byte(secret+"/")) != 1 {
			http.Error(w, "Open the whole address that metrix train has printed.", http.StatusForbidden)
			return
		}
		below.ServeHTTP(w, r)
	}), secret + "/"
}

func (b *Board) servePage(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.Header().Set("Cache-Control", "no-store")
	if b.serveReport(w, r) {
		return
	}
	p := b.page(b.ask(r.Context()))
	if err := p.Write(w); err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
	}
}

func (b *Board) servePicture(w http.ResponseWriter, r *http.Request) {
	b.mu.Lock()
	defer b.mu.Unlock()
	run, err := strconv.Atoi(r.PathValue("run"))
	if err == nil && run >= 0 && run < len(b.runs) {
		for _, s := range b.runs[run].samples {
			if strconv.FormatInt(s.Step, 10) == r.PathValue("step") {
				w.Header().Set("Content-Type", "image/jpeg")
				_, _ = w.Write(s.Sheet) // whoever is gone does not need it
				return
			}
		}
	}
	http.NotFound(w, r)
}

// askPatience is how long the page waits for a coordinator. It is shown without the workers if none answers.
const askPatience = time.Second

// ask returns what the coordinators of each group know now.
func (b *Board) ask(ctx context.Context) map[*api.Client]api.Status {
	b.mu.Lock()
	groups := slices.Clone(b.groups)
	b.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, askPatience)
	defer cancel()
	known := map[*api.Client]api.Status{}
	for _, g := range groups {
		if s, err := g.Status(ctx); err == nil {
			known[g] = s
		}
	}
	return known
}

func (b *Board) page(known map[*api.Client]api.Status) *Page {
	b.mu.Lock()
	defer b.mu.Unlock()
	status := map[*entry]*api.RunStatus{}
	for group, s := range known {
		for _, run := range s.Runs {
			status[b.find(group, string(run.Run))] = &run
		}
	}
	p := &Page{Title: "Runs", Live: true, Note: "No run has begun yet.", Warnings: slices.Clone(b.warnings)}
	for _, group := range b.groups {
		if text := quorum.Warning(known[group].Nodes); text != "" {
			p.Warnings = append(p.Warnings, usertext.Sentence(text))
		}
	}
	names := map[string]int{}
	for _, e := range b.runs {
		names[e.id]++
	}
	for i, e := range b.runs {
		run := &Run{Name: e.id, History: e.history, Status: status[e], Ended: !slices.Contains(b.groups, e.group)}
		p.addWarnings(run.Status)
		if names[e.id] > 1 && e.history.Folder != "" {
			run.Name = filepath.Base(e.history.Folder)
		}
		for _, s := range e.samples {
			run.Neighbours = append(run.Neighbours, Sample{s, "neighbours/" + strconv.Itoa(i) + "/" + strconv.FormatInt(s.Step, 10)})
		}
		p.Runs = append(p.Runs, run)
		p.Title, p.Note = run.Name, ""
	}
	return p
}
